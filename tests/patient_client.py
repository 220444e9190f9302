"""Clients for tests that are not about timeouts. The default of 5 s can expire on a busy machine."""

from functools import partial

from etcdkit.client.rpc import AsyncRpcClient, RpcClient
from tests.patience import PATIENCE_SECONDS

# Without `patience_seconds`, a read would wait at a hung member for a share of the whole timeout.
_TIMEOUTS = {"dial_timeout": PATIENCE_SECONDS, "command_timeout": PATIENCE_SECONDS, "patience_seconds": 1.5}

patient_client = partial(RpcClient, **_TIMEOUTS)
patient_async_client = partial(AsyncRpcClient, **_TIMEOUTS)
