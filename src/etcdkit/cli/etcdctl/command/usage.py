"""etcdctl usage [PREFIX]: keys and bytes by prefix, at one revision."""

import asyncio
from contextlib import closing

from etcdkit.admin.store_usage import measure
from etcdkit.base.display.key_text import safe_text
from etcdkit.base.errors import EtcdError
from etcdkit.base.go.text import human_bytes
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.progress_line import ProgressLine
from etcdkit.cli.common.usage_report import make_tally, print_report
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.usage.scan import is_filled_by_history
from etcdkit.client.usage.tally import UsageReport


def run(session: Session) -> None:
    if len(session.words) > 1:
        raise Exit(BAD_ARGS, "usage command accepts at most one argument: a prefix")
    session.settle()
    tally = make_tally(session.flags, b"".join(session.arguments))
    client = session.make_async_client(is_quiet=True)
    session.report_outages(client, session.activity)
    with closing(ProgressLine()) as progress:
        report = asyncio.run(measure(client, tally, progress.show))
    print_report(report, session.format, has_history=False, is_hex=session.hex)
    if not tally.prefix:
        session.print_error(asyncio.run(_describe_history(session, report)))


async def _describe_history(session: Session, report: UsageReport) -> str:
    """Return a note if old revisions fill the store, or if that is unknown."""
    try:
        async with session.make_async_client(is_quiet=True) as client:
            in_use = (await client.maintenance.status()).dbSizeInUse
    except EtcdError as error:
        return f"Old revisions are not counted, and the size of the store is unknown: {safe_text(error.text)}\n"
    if not is_filled_by_history(report.total, in_use):
        return ""
    sizes = f"The store uses {human_bytes(in_use)}, its keys only {human_bytes(report.total.size_bytes)}"
    advice = "`etcdutl snapshot usage` shows them by prefix, and `etcdctl compaction` removes them."
    return f"{sizes}: old revisions fill it.\n{advice}\n"
