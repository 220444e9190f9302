"""Asks for CORRUPT alarms.

Such an alarm says that members differ, and the one that it names need not be the wrong one. So until it is disarmed, no
full archive is made, and no archive is removed.

The alarms come from a member's status, which is current after a linearizable read. The Alarm call would be a write to
the Raft log, and that ends a member whose disk is full.
"""

import re
from collections.abc import Sequence

from etcdkit.admin.errors import AdminError
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2 as rpc


def list_corrupt(status: rpc.StatusResponse) -> list[int]:
    """Return the IDs of the members that CORRUPT alarms name."""
    # Protobuf's text format: its spaces vary, and it leaves out an ID of 0.
    members = re.findall(r"(?:memberID: *(\d+) +)?alarm: *CORRUPT", "\n".join(status.errors))
    return [int(member or 0) for member in members]


def describe_alarm(members: Sequence[int]) -> str:
    return f"the cluster has a CORRUPT alarm for member {', '.join(f'{member:x}' for member in members)}"


def refuse_during_alarm(client: RpcClient) -> None:
    """Raise AdminError if there is a CORRUPT alarm, or EtcdError."""
    if members := list_corrupt(client.maintenance.status()):
        raise AdminError(
            f"{describe_alarm(members)}, so the archives stay as they are. "
            "For a copy of a sound member, use `etcdctl snapshot save FILE`"
        )
