"""The `etcd` command: reads the settings, runs the member, and stops it on a signal.

SIGTERM or SIGINT stops the member cleanly. Then the process ends by the same signal with its default effect, so that
the parent sees a process killed by that signal, as with etcd. Process 1 (in a container) exits with 0 instead, because
the kernel does not kill it this way. A signal during the start cancels the start.
"""

# Help, a proxy and a member each need only some. A member uses none for the first time once it serves.
__lazy_modules__ = [
    "etcdkit.cli.etcd.check",
    "etcdkit.cli.etcd.crash_report",
    "etcdkit.cli.etcd.demo",
    "etcdkit.cli.etcd.discovery_report",
    "etcdkit.cli.etcd.greeting",
    "etcdkit.cli.etcd.proxy_command",
    "etcdkit.cli.etcd.watchdog",
    "etcdkit.embed.etcd",
    "etcdkit.proxy.v2.run",
    "uvloop",
]

import asyncio
import logging
import os
import signal
import sys
import traceback
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NoReturn

import uvloop

from etcdkit.base.disk.umask import make_files_private
from etcdkit.base.invariant import MemberRemoved, StorageError
from etcdkit.base.log import close_logger, log_fatal, log_info, log_warn
from etcdkit.cli.etcd.allocator import keep_freed_memory
from etcdkit.cli.etcd.check import run_check
from etcdkit.cli.etcd.collector import collect_rarely, keep_started_objects
from etcdkit.cli.etcd.crash_report import report_crashes
from etcdkit.cli.etcd.demo import run_demo
from etcdkit.cli.etcd.discovery_report import log_discovery_failed
from etcdkit.cli.etcd.greeting import greet
from etcdkit.cli.etcd.open_files import raise_open_files_limit
from etcdkit.cli.etcd.proxy_command import run_proxy
from etcdkit.cli.etcd.start import EXIT_REFUSED, EarlyExit, Prepared, log_failed_start, prepare
from etcdkit.cli.etcd.watchdog import watch_loop
from etcdkit.embed.discovery.attempts import FULL
from etcdkit.embed.etcd import serve
from etcdkit.embed.sd_notify import notify_ready
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import DiscoveryFailed, StartError
from etcdkit.embed.startup_log import log_closing
from etcdkit.proxy.v2.run import serve_v2_proxy

SUB_COMMANDS: Final = ("gateway", "grpc-proxy")
STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Run the command and end the process."""
    sys.exit(run_command(sys.argv if arguments is None else arguments))


def run_command(arguments: Sequence[str]) -> int:
    """Run the command; return its exit code."""
    if not __debug__:
        print("etcd: the checks that Python's -O removes guard your data; start it without -O", file=sys.stderr)
        return EXIT_REFUSED
    raise_open_files_limit()
    if len(arguments) > 1 and arguments[1] in SUB_COMMANDS:
        return run_proxy(arguments)
    if len(arguments) > 1 and arguments[1] == "demo":
        return run_demo(arguments[2:])
    try:
        prepared = prepare(arguments, os.environ)
    except EarlyExit as ended:
        return ended.code
    if prepared.is_check:
        return run_check(prepared)
    make_files_private()
    return _run_member(prepared)


def _run_member(prepared: Prepared) -> int:
    collect_rarely()
    keep_freed_memory()
    received: list[signal.Signals] = []
    code = EXIT_REFUSED
    try:
        code = uvloop.run(_serve_until_signal(prepared, received))
    finally:
        close_logger(prepared.log)
    if received:
        _die_of(received[0])
    return code


async def _serve_until_signal(prepared: Prepared, received: list[signal.Signals]) -> int:
    """Serve; return the exit code. A signal that ends it is added to `received`."""
    config, log = prepared.config, prepared.log
    until, ready = asyncio.Event(), asyncio.Event()
    serving = asyncio.current_task()
    assert serving is not None

    def on_signal(number: signal.Signals) -> None:
        if received:
            return  # only the first signal counts; the time for stopping is limited
        received.append(number)
        log_info(log, "received signal; shutting down", signal=_signal_text(number))
        log_closing(log, config)
        until.set()
        if not ready.is_set():
            serving.cancel()

    def on_ready() -> None:
        ready.set()
        notify_ready(log)
        keep_started_objects()

    for number in STOP_SIGNALS:
        asyncio.get_running_loop().add_signal_handler(number, on_signal, number)
    try:
        await _serve(config, log, on_ready=on_ready, until=until)
    except asyncio.CancelledError:
        if not received:
            raise
    except MemberRemoved as error:
        log_warn(log, "server error", error=str(error))
        log_warn(log, "data-dir used by this member must be removed")
    except Exception as error:
        _log_end(log, config, error, was_ready=ready.is_set())
        return EXIT_REFUSED
    return 0


async def _serve(config: Config, log: logging.Logger, *, on_ready: Callable[[], None], until: asyncio.Event) -> None:
    """Run the member, or the v2 proxy: if requested, or as --discovery-fallback if the cluster is full."""
    if not config.is_proxy:
        report_crashes(config.data_path, config.wal_path)
        try:
            await serve(config, log, on_ready=on_ready, until=until, watch=watch_loop, greet=partial(greet, log))
            return
        except DiscoveryFailed as error:
            if error.reason != FULL or not config.falls_back_to_proxy:
                raise
            text = "discovery cluster is full, falling back to proxy"
            log_warn(log, text, fallback_proxy=config.discovery_fallback, error=error)
    await serve_v2_proxy(config, log, on_ready=on_ready, until=until)


def _log_end(log: logging.Logger, config: Config, error: Exception, *, was_ready: bool) -> None:
    """Log why the member could not start or continue."""
    # Errors of the machine or the settings need no stack trace; all others are bugs, so log one.
    is_ours = not isinstance(error, OSError | StorageError | StartError)
    trace = {"stacktrace": "".join(traceback.format_exception(error))} if is_ours else {}
    if was_ready:
        log_fatal(log, "the member cannot go on", error=str(error) or type(error).__name__, **trace)
        return
    if isinstance(error, DiscoveryFailed):
        log_discovery_failed(log, config, error)
        return
    log_failed_start(log, error, **trace)


def _signal_text(number: signal.Signals) -> str:
    """Return Go's name of a signal."""
    return {signal.SIGTERM: "terminated", signal.SIGINT: "interrupt"}.get(number, number.name)


def _die_of(number: signal.Signals) -> None:
    sys.stdout.flush()
    sys.stderr.flush()
    if os.getpid() == 1:
        return
    signal.signal(number, signal.SIG_DFL)
    os.kill(os.getpid(), number)


if __name__ == "__main__":
    main()
