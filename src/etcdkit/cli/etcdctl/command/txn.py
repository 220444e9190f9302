"""etcdctl txn: reads comparisons and two lists of operations from standard input, and sends them as one transaction.

<comparisons, one per line>
<empty line>
<operations if all comparisons are true: get, put, del>
<empty line>
<operations otherwise>
<empty line>

Unlike upstream, it drops no input: with one empty line too many, a put would run although its comparison is false.
"""

import os
import sys
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.go.text import SPACES, quote_text
from etcdkit.cli.common.exits import BAD_ARGS, INVALID_INPUT, Exit
from etcdkit.cli.common.flags import BOOL, CommandFlag, FlagError, FlagSet
from etcdkit.cli.etcdctl.command.compare import CompareError, parse_compare
from etcdkit.cli.etcdctl.command.delete import parse_delete
from etcdkit.cli.etcdctl.command.get import parse_get
from etcdkit.cli.etcdctl.command.lines import has_open_quote, split_line
from etcdkit.cli.etcdctl.command.put import parse_put
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import DEL_FLAGS, GET_FLAGS, PUT_FLAGS
from etcdkit.client.rpc.request import Operation
from etcdkit.pb import rpc_pb2 as rpc

# Of the input behind the third part. Empty lines may go on for ever there.
REST_BYTES_MAX: Final = 1024 * 1024
SHOWN_MAX: Final = 60  # characters of it, in the error
_PARTS: Final = ("the comparisons", "the success requests", "the failure requests")
_HELP: Final = CommandFlag("help", BOOL, "false", "", "h")
_FLAGS: Final = {
    "get": FlagSet([*GET_FLAGS, _HELP]),
    "put": FlagSet([*PUT_FLAGS, _HELP]),
    "del": FlagSet([*DEL_FLAGS, _HELP]),
}


def run(session: Session) -> None:
    if session.words:
        raise Exit(BAD_ARGS, "txn command does not accept argument")
    client = session.client()
    interactive = session.flags.boolean("interactive")
    _prompt("compares:", interactive)
    compares = [_parse_compare_line(line) for line in _read_part(_PARTS)]
    _prompt("success requests (get, put, del):", interactive)
    success = [parse_operation(line, session.behavior, session) for line in _read_part(_PARTS[1:])]
    _prompt("failure requests (get, put, del):", interactive)
    failure = [parse_operation(line, session.behavior, session) for line in _read_part(_PARTS[2:])]
    if rest := _read_arrived().decode("utf-8", "surrogateescape").strip(SPACES):
        raise Exit(
            INVALID_INPUT,
            f"text follows the third part, so nothing was sent: {quote_text(rest.splitlines()[0][:SHOWN_MAX])}. "
            "Each empty line ends a part, so put only one between two parts",
        )
    # As in etcdctl: a transaction has no time limit.
    response = client.kv.txn(compares, success, failure, timeout=None)
    session.printer().txn(response)


def _prompt(text: str, interactive: bool) -> None:
    if interactive:
        sys.stdout.write(text + "\n")
        sys.stdout.flush()


def _read_part(parts_left: Sequence[str]) -> Iterator[str]:
    """Yield the lines up to the next empty one, without spaces around them."""
    while True:
        line = sys.stdin.buffer.readline().removeprefix(BOM_UTF8)
        # A valid line begins with ASCII. Only values may have other bytes.
        if line.startswith((BOM_UTF16_LE, BOM_UTF16_BE)) or b"\0" in line[:2]:
            raise Exit(INVALID_INPUT, str(NotUtf8Error("standard input")))
        if not line.endswith(b"\n"):
            missing = ", and after ".join(parts_left)
            raise Exit(INVALID_INPUT, f"EOF: an empty line is missing after {missing}. Nothing was sent")
        if not (text := line.decode("utf-8", "surrogateescape").strip(SPACES)):
            return
        yield text


def _read_arrived() -> bytes:
    """Return the rest of standard input without waiting: its writer may wait for the result before it closes."""
    stdin = sys.stdin.buffer
    with ExitStack() as stack:
        if stdin.isatty() or not stdin.seekable():  # On macOS, a terminal counts as seekable.
            try:
                stack.callback(os.set_blocking, stdin.fileno(), os.get_blocking(stdin.fileno()))
                os.set_blocking(stdin.fileno(), False)
            except OSError:  # a console on Windows
                stack.pop_all()
                return b""
        return stdin.read(REST_BYTES_MAX) or b""


def _parse_compare_line(line: str) -> rpc.Compare:
    try:
        return parse_compare(line)
    except CompareError as error:
        raise Exit(INVALID_INPUT, str(error)) from None


def parse_operation(line: str, behavior: Behavior = V3_5, session: Session | None = None) -> Operation:
    """Return the request for a line of a transaction."""
    words = split_line(line)
    if len(words) < 2:
        raise Exit(INVALID_INPUT, f"invalid txn compare request: {line}")
    known = _FLAGS.get(words[0])
    if known is None:
        raise Exit(INVALID_INPUT, f"invalid txn request: {line}")
    try:
        flags = known.parse(words[1:])
    except FlagError:
        raise Exit(INVALID_INPUT, f"invalid txn request: {line}") from None
    if flags.boolean("help"):
        raise Exit(INVALID_INPUT, f"invalid txn request: {line}")
    if has_open_quote(line):
        raise Exit(INVALID_INPUT, f"invalid txn request: {line} (a quote is not closed)")
    if words[0] == "get":
        if len(flags.arguments) > 2:
            raise Exit(INVALID_INPUT, f"invalid txn request: {line} (get takes a key and an optional range_end)")
        return parse_get(flags)
    # Standard input contains the transaction itself, so it cannot provide a missing value.
    return parse_put(flags, bytes) if words[0] == "put" else parse_delete(flags, behavior, session)
