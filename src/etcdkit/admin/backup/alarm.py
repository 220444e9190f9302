"""Asks for CORRUPT alarms.

Such an alarm says that members differ, and the one that it names need not be the wrong one. So until it is disarmed, no
full archive is made, and no archive is removed.
"""

from __future__ import annotations

from collections.abc import Sequence

from etcdkit.admin.errors import AdminError
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2 as rpc


def list_corrupt(response: rpc.AlarmResponse) -> list[int]:
    """Return the IDs of the members that CORRUPT alarms name."""
    return [alarm.memberID for alarm in response.alarms if alarm.alarm == rpc.CORRUPT]


def describe_alarm(members: Sequence[int]) -> str:
    return f"the cluster has a CORRUPT alarm for member {', '.join(f'{member:x}' for member in members)}"


def refuse_during_alarm(client: RpcClient) -> None:
    """Raise AdminError if there is a CORRUPT alarm, or EtcdError."""
    if members := list_corrupt(client.maintenance.alarms()):
        raise AdminError(
            f"{describe_alarm(members)}, so the archives stay as they are. "
            "For a copy of a sound member, use `etcdctl snapshot save FILE`"
        )
