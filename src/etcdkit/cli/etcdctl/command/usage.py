"""etcdctl usage [PREFIX]: keys and bytes by prefix, at one revision."""

from __future__ import annotations

import asyncio
from contextlib import closing
from functools import partial

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.usage_report import ProgressLine, make_tally, print_report
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc import method
from etcdkit.client.usage.scan import UsageScan
from etcdkit.client.usage.tally import UsageReport, UsageTally


def run(session: Session) -> None:
    if len(session.words) > 1:
        raise Exit(BAD_ARGS, "usage command accepts at most one argument: a prefix")
    session.settle()
    tally = make_tally(session.flags, b"".join(session.arguments))
    print_report(asyncio.run(_scan(session, tally)), session.format, has_history=False, is_hex=session.hex)


async def _scan(session: Session, tally: UsageTally) -> UsageReport:
    """--command-timeout limits each read, not all of them together."""
    client = session.make_async_client()
    scan = UsageScan(partial(client.call, method.KV_RANGE), tally)
    try:
        with closing(ProgressLine()) as progress:
            async for _ in scan.run():
                progress.show(f"read {scan.done} of {scan.total} keys")
    except EtcdError as error:
        raise Exit(ERROR, error.text) from None
    finally:
        await client.close()
    return tally.report(scan.revision)
