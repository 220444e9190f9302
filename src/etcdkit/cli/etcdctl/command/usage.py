"""etcdctl usage [PREFIX]: keys and bytes by prefix, at one revision."""

from __future__ import annotations

import asyncio
from contextlib import closing
from functools import partial

from etcdkit.base.errors import EtcdError
from etcdkit.base.go_text import human_bytes
from etcdkit.base.key_text import safe_text
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.usage_report import ProgressLine, make_tally, print_report
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.usage.scan import UsageScan, is_filled_by_history
from etcdkit.client.usage.tally import UsageReport, UsageTally
from etcdkit.pb import rpc_pb2 as rpc


def run(session: Session) -> None:
    if len(session.words) > 1:
        raise Exit(BAD_ARGS, "usage command accepts at most one argument: a prefix")
    session.settle()
    tally = make_tally(session.flags, b"".join(session.arguments))
    report, note = asyncio.run(_scan(session, tally))
    print_report(report, session.format, has_history=False, is_hex=session.hex)
    session.print_error(note)


async def _scan(session: Session, tally: UsageTally) -> tuple[UsageReport, str]:
    """--command-timeout limits each read, not all of them together."""
    client = session.make_async_client(is_quiet=True)
    scan = UsageScan(partial(client.call, method.KV_RANGE), tally)
    try:
        with closing(ProgressLine()) as progress:
            async for _ in scan.run():
                progress.show(f"read {scan.done} of {scan.total} keys")
        report = tally.report(scan.revision)
        return report, "" if tally.prefix else await _describe_history(client, report)
    except EtcdError as error:
        raise Exit(ERROR, safe_text(error.text)) from None
    finally:
        await client.close()


async def _describe_history(client: AsyncRpcClient, report: UsageReport) -> str:
    """Return a note if old revisions fill the store, or if that is unknown."""
    try:
        in_use = (await client.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())).dbSizeInUse
    except EtcdError as error:
        return f"Old revisions are not counted, and the size of the store is unknown: {safe_text(error.text)}\n"
    if not is_filled_by_history(report.total, in_use):
        return ""
    sizes = f"The store uses {human_bytes(in_use)}, its keys only {human_bytes(report.total.size_bytes)}"
    advice = "`etcdutl snapshot usage` shows them by prefix, and `etcdctl compaction` removes them."
    return f"{sizes}: old revisions fill it.\n{advice}\n"
