"""Looks host names up. `host_names` waits for that in an event loop, and `grpc.dial` in the blocking client.

A look-up has no timeout and cannot be cancelled. A missing server is dialled several times a second, so in a pool of
threads its look-ups would queue up, and those of other names and the end of the process would wait behind them. So
each name has at most one look-up at a time, on a daemon thread of its own.
"""

import _thread
import os
import socket
from collections.abc import Callable
from functools import partial
from typing import Any

# The callers that wait for each job. By process as well: a forked one has none of its parent's threads.
_waiting: dict[object, list[Callable[[Any], None]]] = {}
_lock = _thread.allocate_lock()


def _unlock_in_child() -> None:
    if _lock.locked():  # uWSGI runs only this hook, and not the one that takes the lock
        _lock.release()


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_unlock_in_child)


def is_numeric_host(host: str) -> bool:
    """Return whether `host` has the form of an IP address, and so needs no look-up. It may still be invalid."""
    return ":" in host or host.replace(".", "").isdecimal()


def find_places(host: str, port: int | str | None) -> list[tuple[socket.AddressFamily, Any]]:
    """Return family and socket address of each address of a host. Block. Raise OSError; UnicodeError for a..b."""
    # For a str, Python imports the codec of international names. An IP address needs none.
    found = socket.getaddrinfo(host.encode() if is_numeric_host(host) else host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys((family, place) for family, _, _, _, place in found))


def start_lookup(job: partial[Any], report: Callable[[Any], None], *, may_block: bool) -> None:
    """Run `job` on a thread, or join an equal job that is running. That thread reports the result, or the exception."""
    import threading  # etcdctl with an IP address starts without it

    # All of it is on the new thread, where no signal handler can leave a job registered that never runs.
    def run() -> None:
        key = os.getpid(), job.func, job.args
        with _lock:
            if key in _waiting:
                _waiting[key].append(report)
                return
            _waiting[key] = [report]
        try:
            outcome = job()
        except Exception as error:
            outcome = error
        with _lock:
            reports = _waiting.pop(key)
        for each in reports:
            each(outcome)

    try:
        threading.Thread(target=run, name="name look-up", daemon=True).start()
    except RuntimeError as error:  # no thread can start, for example in an `atexit` function
        run() if may_block else report(OSError(f"lookup: {error}"))
