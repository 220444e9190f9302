"""etcdctl defrag: frees unused space, one member after the other. If one fails, the others are still processed.

--data-dir first defragments the directory of a stopped member; then the endpoints follow, as in etcd 3.5.
--rolling is our own, and stops at the first failure: admin/rolling_defrag.py.
"""

__lazy_modules__ = ["etcdkit.cli.etcdutl.command.defrag"]

import time
from contextlib import suppress
from typing import Final

from etcdkit.admin.rolling_defrag import defragment as defragment_rolling
from etcdkit.admin.rolling_defrag import parse_min_free
from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.base.go.duration import format_nanoseconds
from etcdkit.cli.common.admin_log import PrintedLog
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.command.advertised import check_reached, choose_voters
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdutl.command.defrag import defragment

TIMEOUT_NOTE: Final = """\
A member that has begun to defragment goes on after this timeout; `endpoint status` shows its new size when it is done.
To wait for it, raise --command-timeout.
"""


def run(session: Session) -> None:
    if session.flags.boolean("rolling"):
        _run_rolling(session)
        return
    if session.flags.boolean("disarm") or session.flags.is_given("min-free"):
        raise Exit(BAD_ARGS, "--min-free and --disarm need --rolling")
    data_dir = session.flags.string("data-dir")
    if data_dir:
        session.print_error("Use `etcdutl defrag` instead. The --data-dir is going to be decomissioned in v3.6.\n\n")
        defragment(data_dir)
    failures = 0
    targets, responders = choose_voters(session, "a learner cannot be defragmented"), []
    # All failures are logged as those of the first endpoint, because etcdctl uses one client for all.
    session.printer()
    for target in targets:
        endpoint = target.url
        client = session.member_client(endpoint, named=session.endpoints[0])
        started = time.perf_counter_ns()
        try:
            client.maintenance.defragment()
        except EtcdError as error:
            took = _took_text(session, started, ".")
            session.print_error(f"Failed to defragment etcd member[{endpoint}]{took} ({error})\n")
            if error.code == DEADLINE_EXCEEDED and not error.is_unsent:
                session.print_error(TIMEOUT_NOTE)
            failures += 1
        else:
            print(f"Finished defragmenting etcd member[{endpoint}]{_took_text(session, started)}")
            if target.member_id:  # Upstream's answer to a defragmentation names no member.
                with suppress(EtcdError):
                    responders.append((target, client.maintenance.status().header.member_id))
        client.close()
    if failures:
        raise Exit(ERROR)
    check_reached(responders)


def _took_text(session: Session, started: int, end: str = "") -> str:
    took = format_nanoseconds(time.perf_counter_ns() - started)
    return f". took {took}{end}" if session.behavior.prints_defrag_time else ""


def _run_rolling(session: Session) -> None:
    if not session.flags.boolean("cluster") or session.flags.string("data-dir"):
        raise Exit(BAD_ARGS, "--rolling needs --cluster, and no --data-dir")
    min_free, disarm = session.flags.string("min-free"), session.flags.boolean("disarm")
    try:
        parse_min_free(min_free)
    except ValueError as error:
        raise Exit(BAD_ARGS, f"--min-free: {error}") from None
    session.printer()
    defragment_rolling(session, min_free=min_free, disarm=disarm, log=PrintedLog())
