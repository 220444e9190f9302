"""`etcdctl usage` as a function; `client.usage` does the work."""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.rpc.aio", "etcdkit.client.sync.client"]

import asyncio
from collections.abc import Callable
from functools import partial

from etcdkit.admin.access import ClientAccess
from etcdkit.admin.errors import AdminError
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import explain
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.client import Client
from etcdkit.client.usage.scan import UsageScan
from etcdkit.client.usage.tally import UsageReport, UsageTally


def usage(client: Client, prefix: Text = "", *, depth: int = 1, delimiter: Text = "/", limit: int = 50) -> UsageReport:
    """Return keys and bytes by prefix, at one revision; the `limit` largest rows. Raise AdminError."""
    if depth < 1 or limit < 1 or not delimiter:
        raise ValueError("depth and limit must be at least 1, and the delimiter must not be empty")
    tally = UsageTally(to_bytes(prefix), depth=depth, delimiter=to_bytes(delimiter), rows_max=limit)
    access = ClientAccess(client)
    return asyncio.run(measure(access.make_async_client(access.endpoints, is_quiet=True), tally, lambda _: None))


async def measure(client: AsyncRpcClient, tally: UsageTally, show: Callable[[str], None]) -> UsageReport:
    """Read, and close the client. Its time limit is for each read. `show` gets the progress. Raise AdminError."""
    async with client:
        scan = UsageScan(partial(client.call, method.KV_RANGE), tally)
        try:
            async for _ in scan.run():
                show(f"read {scan.done} of {scan.total} keys")
        except EtcdError as error:
            raise AdminError(str(explain(error))) from error
    return tally.report(scan.revision)
