"""etcdctl watch: prints events as they happen, and runs a command for each.

    watch [options] <key> [range_end] [-- command arguments...]

Key and range end may come from ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END instead. The command gets
ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE, the last three quoted as in Go.
With --interactive such lines (beginning with `watch`) and `progress` are read from standard input: see
`watch_interactive`.
"""

__lazy_modules__ = ["etcdkit.cli.etcdctl.command.watch_interactive"]

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import INTERRUPTED, Exit
from etcdkit.cli.etcdctl.command.watch_command import (
    KEY_VARIABLE,
    RANGE_END_VARIABLE,
    parse_watch,
    print_watch,
)
from etcdkit.cli.etcdctl.command.watch_interactive import run_interactive
from etcdkit.cli.etcdctl.session import Session


def run(session: Session) -> None:
    session.own_variables = (KEY_VARIABLE, RANGE_END_VARIABLE)
    session.is_endless = True
    if session.flags.boolean("interactive"):
        run_interactive(session)
        return
    watch = parse_watch(session.flags, session.environment)
    session.pass_context_on(watch.command)
    try:
        for response in session.client().watch(watch.request):
            print_watch(session, response, watch.command)
    except EtcdError as error:
        session.print_error(f"watch was canceled ({error})\n")
    raise Exit(INTERRUPTED, "watch is canceled by the server")
