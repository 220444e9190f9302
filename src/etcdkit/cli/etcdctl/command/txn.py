"""etcdctl txn: reads comparisons and two lists of operations from standard input, and sends them as one transaction.

<comparisons, one per line>
<empty line>
<operations if all comparisons are true: get, put, del>
<empty line>
<operations otherwise>
<empty line>
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.go.text import SPACES
from etcdkit.cli.common.exits import BAD_ARGS, INVALID_INPUT, Exit
from etcdkit.cli.common.flags import BOOL, CommandFlag, FlagError, FlagSet
from etcdkit.cli.etcdctl.command.compare import CompareError, parse_compare
from etcdkit.cli.etcdctl.command.delete import parse_delete
from etcdkit.cli.etcdctl.command.get import parse_get
from etcdkit.cli.etcdctl.command.lines import split_line
from etcdkit.cli.etcdctl.command.put import parse_put
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import DEL_FLAGS, GET_FLAGS, PUT_FLAGS

if TYPE_CHECKING:
    from etcdkit.client.rpc.request import Operation
    from etcdkit.pb import rpc_pb2 as rpc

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
    compares = []
    while line := _read_line():
        compares.append(_parse_compare_line(line))
    _prompt("success requests (get, put, del):", interactive)
    success = _read_operations(session.behavior, session)
    _prompt("failure requests (get, put, del):", interactive)
    failure = _read_operations(session.behavior, session)
    # As in etcdctl: a transaction has no time limit.
    response = client.kv.txn(compares, success, failure, timeout=None)
    session.printer().txn(response)


def _prompt(text: str, interactive: bool) -> None:
    if interactive:
        sys.stdout.write(text + "\n")
        sys.stdout.flush()


def _read_line() -> str:
    """Return the next line without spaces around it; a line without a newline counts as the end of input."""
    line = sys.stdin.buffer.readline()
    if not line.endswith(b"\n"):
        raise Exit(INVALID_INPUT, "EOF")
    return line.decode("utf-8", "surrogateescape").strip(SPACES)


def _parse_compare_line(line: str) -> rpc.Compare:
    try:
        return parse_compare(line)
    except CompareError as error:
        raise Exit(INVALID_INPUT, str(error)) from None


def _read_operations(behavior: Behavior, session: Session | None = None) -> list[Operation]:
    operations = []
    while line := _read_line():
        operations.append(parse_operation(line, behavior, session))
    return operations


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
    if words[0] == "get":
        return parse_get(flags)
    # Standard input contains the transaction itself, so it cannot provide a missing value.
    return parse_put(flags, bytes) if words[0] == "put" else parse_delete(flags, behavior, session)
