"""Clients for tests that are not about timeouts. The default of 5 s can expire on a busy machine."""

from contextlib import suppress
from functools import partial

from etcdkit.base.errors import EtcdError, MemberNotFound
from etcdkit.client.rpc import AsyncRpcClient, RpcClient
from tests.support.patience import PATIENCE_SECONDS, wait_until

# Without `patience_seconds`, a read would wait at a hung member for a share of the whole timeout.
_TIMEOUTS = {"dial_timeout": PATIENCE_SECONDS, "command_timeout": PATIENCE_SECONDS, "patience_seconds": 1.5}

patient_client = partial(RpcClient, **_TIMEOUTS)
patient_async_client = partial(AsyncRpcClient, **_TIMEOUTS)


def remove_member(client: RpcClient, member_id: int) -> None:
    """An election may fail the request, whether or not it took effect."""

    def is_removed() -> bool:
        with suppress(MemberNotFound):
            client.cluster.member_remove(member_id)
        return True

    wait_until(is_removed, "the removal", ignoring=EtcdError)
