"""etcdctl watch --interactive: runs any number of watches at once, started by lines of standard input.

    watch [options] <key> [range_end] [-- command arguments...]
    progress

It must wait for many streams and standard input at the same time, so this one command uses asyncio. A thread reads
standard input: it may be a file, for which no event loop can wait. It is a daemon thread, so that the program can end
while it waits for a line.
"""

import asyncio
import sys
import threading
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import BAD_ARGS, INTERRUPTED, INVALID_INPUT, Exit
from etcdkit.cli.common.flags import FlagError, FlagSet
from etcdkit.cli.etcdctl.command.lines import split_line
from etcdkit.cli.etcdctl.command.watch_command import (
    KEY_VARIABLE,
    WatchCommand,
    parse_watch,
    print_watch,
)
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import WATCH_FLAGS
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.aio_watch import AsyncWatcher

_LINE_FLAGS: Final = FlagSet(WATCH_FLAGS)


def run_interactive(session: Session) -> None:
    session.settle()
    session.printer()
    asyncio.run(_serve(session))


async def _serve(session: Session) -> None:
    client = await session.new_async_client()
    watchers: list[AsyncWatcher] = []
    lines = _read_lines(asyncio.get_running_loop())
    try:
        async with asyncio.TaskGroup() as tasks:
            while True:
                raw = await lines.get()
                if not raw.endswith(b"\n"):
                    raise Exit(INVALID_INPUT, "error reading watch request line: EOF")
                watch = await _take_line(session, raw[:-1].decode("utf-8", "surrogateescape"), watchers)
                if watch is not None:
                    tasks.create_task(_print_events(session, _start(client, watch, watchers), watch))
    except* Exit as exits:
        # The first cause determines the exit code.
        raise _first(exits) from None
    finally:
        await client.close()


def _read_lines(loop: asyncio.AbstractEventLoop) -> asyncio.Queue[bytes]:
    """Return a queue with the lines of standard input; the last one has no newline at its end."""
    lines: asyncio.Queue[bytes] = asyncio.Queue()

    def read() -> None:
        raw = b"\n"
        while raw.endswith(b"\n"):
            try:
                raw = sys.stdin.buffer.readline()
            except OSError:
                raw = b""  # reported as the end of the input
            try:
                loop.call_soon_threadsafe(lines.put_nowait, raw)
            except RuntimeError:
                # The loop is closed: the program is ending, and the main thread reports why.
                return

    threading.Thread(target=read, name="stdin", daemon=True).start()
    return lines


def _first(exits: BaseExceptionGroup[Exit]) -> Exit:
    first: BaseException = exits
    while isinstance(first, BaseExceptionGroup):
        first = first.exceptions[0]
    assert isinstance(first, Exit)
    return first


def _start(client: AsyncRpcClient, watch: WatchCommand, watchers: list[AsyncWatcher]) -> AsyncWatcher:
    watcher = client.watch(watch.request)
    watchers.append(watcher)
    return watcher


async def _take_line(session: Session, line: str, watchers: list[AsyncWatcher]) -> WatchCommand | None:
    """Execute a line; return the watch that it starts, or None."""
    words = split_line(line)
    if not words:
        session.print_error(f"Invalid command: {line} (watch and progress supported)\n")
    elif words[0] == "progress":
        for watcher in watchers:
            await watcher.request_progress()
    elif words[0] != "watch":
        session.print_error(f"Invalid command {line} (only support watch)\n")
    elif len(words) < 2 and not session.environment.get(KEY_VARIABLE):
        session.print_error(f"Invalid command {line} (command type or key is not provided)\n")
    else:
        return _parse_line(session, words[1:])
    return None


def _parse_line(session: Session, words: list[str]) -> WatchCommand:
    try:
        flags = _LINE_FLAGS.parse(words)
    except FlagError as error:
        raise Exit(BAD_ARGS, str(error)) from None
    watch = parse_watch(flags, session.environment)
    session.pass_context_on(watch.command)
    return watch


async def _print_events(session: Session, watcher: AsyncWatcher, watch: WatchCommand) -> None:
    try:
        async for response in watcher:
            print_watch(session, response, watch.command)
    except EtcdError as error:
        raise Exit(INTERRUPTED, str(error)) from None
