"""One watch of `etcdctl watch`: what its words ask for, and what is printed and run for its events."""

__lazy_modules__ = ["etcdkit.cli.etcdctl.child"]

import sys
from collections.abc import Mapping, Sequence
from typing import Final

from etcdkit.base.go.text import quote, quote_text, to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.inherited import inherited_variables
from etcdkit.cli.etcdctl.child import ChildError, run_child
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as rpc

KEY_VARIABLE: Final = "ETCDCTL_WATCH_KEY"
RANGE_END_VARIABLE: Final = "ETCDCTL_WATCH_RANGE_END"


class WatchCommand:
    """One watch with its command."""

    __slots__ = ("request", "command")

    def __init__(self, request: rpc.WatchCreateRequest, command: list[str]) -> None:
        self.request = request
        self.command = command


def parse_watch(flags: ParsedFlags, environment: Mapping[str, str]) -> WatchCommand:
    """Return the watch for a command line or an interactive line."""
    words, command = split_command(flags)
    words = _add_environment(words, environment)
    if not words:
        raise Exit(BAD_ARGS, "bad number of arguments")
    prefix = flags.boolean("prefix")
    if prefix and len(words) == 2:
        raise Exit(BAD_ARGS, "`range_end` and `--prefix` are mutually exclusive")
    request = watch_request(
        to_bytes(words[0]),
        range_end=to_bytes(words[1]) if len(words) == 2 else b"",
        prefix=prefix,
        start_revision=flags.integer("rev"),
        prev_kv=flags.boolean("prev-kv"),
        progress_notify=flags.boolean("progress-notify"),
    )
    return WatchCommand(request, command)


def split_command(flags: ParsedFlags) -> tuple[list[str], list[str]]:
    """Return the words before `--` and the command after it."""
    if flags.dash_index is None:
        return flags.arguments, []
    words, command = flags.arguments[: flags.dash_index], flags.arguments[flags.dash_index :]
    if not command:
        raise Exit(BAD_ARGS, "bad number of arguments (found separator --, but no commands)")
    return words, command


def _add_environment(words: list[str], environment: Mapping[str, str]) -> list[str]:
    key, range_end = environment.get(KEY_VARIABLE, ""), environment.get(RANGE_END_VARIABLE, "")
    if range_end and not key:
        raise Exit(BAD_ARGS, f"{KEY_VARIABLE} is empty but got {RANGE_END_VARIABLE}={quote_text(range_end)}")
    if not key:
        return words
    if words:
        raise Exit(BAD_ARGS, "bad number of arguments (found conflicting environment key)")
    return [key, range_end] if range_end else [key]


def print_watch(session: Session, response: rpc.WatchResponse, command: Sequence[str]) -> None:
    """Print one response, then run the command for each of its events."""
    if response.canceled:
        session.print_error(f"watch was canceled ({cancel_text(response)})\n")
    if is_progress(response):
        sys.stdout.write(f"progress notify: {response.header.revision}\n")
        sys.stdout.flush()
    printer = session.printer()
    printer.watch(response)
    printer.flush()
    for event in response.events if command else ():
        _run_command(session, event.kv.mod_revision, event.type == 0, event.kv.key, event.kv.value, command)


def is_progress(response: rpc.WatchResponse) -> bool:
    return not (response.events or response.canceled or response.created) and response.header.revision != 0


def _run_command(
    session: Session, revision: int, is_put: bool, key: bytes, value: bytes, command: Sequence[str]
) -> None:
    environment = {
        **inherited_variables(session.environment, session.behavior),
        "ETCD_WATCH_REVISION": str(revision),
        "ETCD_WATCH_EVENT_TYPE": '"PUT"' if is_put else '"DELETE"',
        "ETCD_WATCH_KEY": quote(key),
        "ETCD_WATCH_VALUE": quote(value),
    }
    try:
        run_child(command, environment)
    except ChildError as error:
        shown = " ".join(map(quote_text, command))
        session.print_error(f"command [{shown}] error ({error})\n")
        raise Exit(ERROR) from None
