"""etcdctl del: deletes a key or a range.

`del A B` looks like the deletion of two keys, but deletes all keys from A up to B. So on a terminal it asks first.
"""

import select
import sys
import time
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.errors import PermissionDenied
from etcdkit.base.go.text import quote_text, to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdctl.command.get import check_range_flags
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.method import KV_DELETE_RANGE
from etcdkit.client.rpc.request import delete_request
from etcdkit.pb import rpc_pb2 as rpc

DECLINED_TEXT: Final = "nothing was deleted. Use one `del` for each key, or --range for a range"
# A script may run on a terminal at which nobody types, as in `docker run -t`.
ANSWER_SECONDS: Final = 30


def run(session: Session) -> None:
    request = parse_delete(session.flags, session.behavior, session)
    response = session.client().call(KV_DELETE_RANGE, request)
    session.printer().delete(response)


def parse_delete(
    flags: ParsedFlags, behavior: Behavior = V3_5, session: Session | None = None
) -> rpc.DeleteRangeRequest:
    """Return the request for a `del` command line, or for a line of a transaction. It may ask, or pause."""
    words = flags.arguments
    if not words or len(words) > 2:
        raise Exit(BAD_ARGS, "del command needs one argument as key and an optional argument as range_end")
    prefix, from_key = flags.boolean("prefix"), flags.boolean("from-key")
    check_range_flags(prefix, from_key)
    if len(words) > 1 and (prefix or from_key):
        raise Exit(BAD_ARGS, "too many arguments, only accept one argument when `--prefix` or `--from-key` is set")
    if len(words) > 1 and not flags.boolean("range"):
        if session is not None and _is_on_terminal():
            _confirm(session, words[0], words[1])
        elif behavior.range_delete_pause_seconds:
            _pause(words[0], words[1], behavior.range_delete_pause_seconds)
    return delete_request(
        to_bytes(words[0]),
        range_end=to_bytes(words[1]) if len(words) > 1 else b"",
        prefix=prefix,
        from_key=from_key,
        prev_kv=flags.boolean("prev-kv"),
    )


def _is_on_terminal() -> bool:
    """A script that was started from a terminal shows itself only by what it redirects."""
    return all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stdout, sys.stderr))


def _confirm(session: Session, key: str, end: str) -> None:
    try:
        count = str(session.client().kv.get(to_bytes(key), range_end=to_bytes(end), count_only=True).count)
    except PermissionDenied:  # A role may allow to write keys, but not to read them.
        count = "unknown"
    keys = f"all keys from {quote_text(key)} up to, but without, {quote_text(end)}"
    session.print_error(f"Delete {keys} (count: {count})? [y/N] ")
    # On Windows, `select` takes only sockets.
    if sys.platform != "win32" and not select.select([sys.stdin], [], [], ANSWER_SECONDS)[0]:
        session.print_error("\n")
        raise Exit(ERROR, f"no answer in {ANSWER_SECONDS} seconds, so {DECLINED_TEXT}")
    if sys.stdin.buffer.readline().strip().lower() not in (b"y", b"yes"):
        raise Exit(ERROR, DECLINED_TEXT)


def _pause(key: str, end: str, seconds: int) -> None:
    """Give a user who meant two keys the time to interrupt."""
    sys.stderr.write(
        f"Warning: Keys between {quote_text(key)} and {quote_text(end)} will be deleted. Please interrupt the command "
        f"within next {seconds} seconds to cancel. You can provide `--range` flag to avoid the delay.\n"
    )
    sys.stderr.flush()
    time.sleep(seconds)
