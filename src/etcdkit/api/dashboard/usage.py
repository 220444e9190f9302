"""What fills the store: keys and bytes by prefix, as far as the user may read them."""

import time
from collections.abc import AsyncGenerator
from functools import partial
from typing import Any, Final

from etcdkit.api.dashboard.access import list_readable_ranges
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.streams import json_line
from etcdkit.base.errors import PERMISSION_DENIED, EtcdError
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import range_request
from etcdkit.client.usage.scan import ALL_KEYS, UsageScan, is_filled_by_history
from etcdkit.client.usage.tally import UsageRow, UsageTally
from etcdkit.pb import rpc_pb2 as rpc

ROWS_DEFAULT: Final = 50
ROWS_MAX: Final = 1000
PROGRESS_SECONDS: Final = 0.25


async def measure_usage(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes]:
    """Yield lines of JSON: the progress, and at last the largest rows below `prefix`."""
    tally = UsageTally(
        fields.data("prefix"),
        depth=fields.number("depth") or 1,
        delimiter=fields.data("delimiter") or b"/",
        rows_max=fields.number("limit", most=ROWS_MAX) or ROWS_DEFAULT,
    )
    is_partial = await _is_refused(calls, tally.prefix, fields.text("name"))
    ranges = await list_readable_ranges(calls, fields.text("name")) if is_partial else ALL_KEYS
    scan = UsageScan(partial(calls.call, method.KV_RANGE), tally)
    due = 0.0
    async for _ in scan.run(ranges):
        # A member answers itself at once: without this, its other clients would wait for the whole scan.
        await wait_for_turn("dashboard")
        if time.monotonic() >= due:
            due = time.monotonic() + PROGRESS_SECONDS
            yield json_line({"done": scan.done, "keys": scan.total})
    report = tally.report(scan.revision)
    rows = [{"name": encode(row.name), "is_key": row.is_key, **_sums(row)} for row in report.rows]
    sums = {"rest": {"rows": report.rest_rows, **_sums(report.rest)}, "total": _sums(report.total)}
    last = {"revision": report.revision, "is_partial": is_partial, "rows": rows, **sums}
    if not (tally.prefix or is_partial):
        in_use = (await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())).dbSizeInUse
        if is_filled_by_history(report.total, in_use):
            last["bytes_with_history"] = in_use
    yield json_line(last)


async def _is_refused(calls: ClusterCalls, prefix: bytes, user: str) -> bool:
    """Return whether the user may not read all below a prefix. Without the user's name, a refusal is final."""
    try:
        await calls.call(method.KV_RANGE, range_request(prefix, prefix=True, count_only=True))
    except EtcdError as error:
        if error.code != PERMISSION_DENIED or not user:
            raise
        return True
    return False


def _sums(row: UsageRow) -> dict[str, Any]:
    return {"keys": row.keys, "bytes": row.size_bytes}
