"""A forked child never uses its parent's connections, and does none of its parent's background work.

Threads end at a fork, but the greenlets of gevent and eventlet go on in the child, in the middle of their waits.

Rules
  * In the child, a socket that was passed to `keep_private` leads nowhere.
  * Work from `in_this_process` stops in the child as a thread does: for ever, and without its clean-up, which would
    release what the parent holds. For that, each wait of the blocking client ends with `park_if_inherited`.
  * A fork waits for `fork_lock`. It guards calls that hold OpenSSL's locks, which nobody would release in the child.
  * The hooks start no thread and switch to no greenlet: gevent is not ready for that yet.
  * A server that forks in C, such as uWSGI, may skip the hooks. So owners are still told apart by their process id.
"""

import _imp
import _socket
import _thread
import codecs
import os
import sys
from _thread import RLock
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import TYPE_CHECKING, Final
from weakref import WeakSet

if TYPE_CHECKING:
    import socket

# The guarded calls take milliseconds. The limit ends a deadlock with the fork hook of another library.
FORK_WAIT_SECONDS: Final = 10.0

_sockets: WeakSet[socket.socket] = WeakSet()
_workers: set[object] = set()  # the greenlets that do the background work of this process
_inherited_workers: set[object] = set()
_locks: dict[int, RLock] = {}  # by process id


def keep_private(sock: socket.socket) -> None:
    """Keep forked children from reading, writing or holding a socket."""
    _sockets.add(sock)


def in_this_process(work: Callable[[], object]) -> Callable[[], None]:
    """Return the target for a thread that must not go on in a forked child."""
    pid = os.getpid()

    def run() -> None:
        worker = _find_greenlet()
        if worker is not None:
            (_workers if pid == os.getpid() else _inherited_workers).add(worker)
        park_if_inherited()
        try:
            work()
        finally:
            _workers.discard(worker)

    return run


def park_if_inherited() -> None:
    """Never return if the caller is background work of the parent process."""
    if _inherited_workers and _find_greenlet() in _inherited_workers:
        never_released = _thread.allocate_lock()  # looked up now: the patched one lets other greenlets run
        while True:
            never_released.acquire()


def fork_lock() -> AbstractContextManager[object]:
    """Return the lock that delays a fork. Do not wait for the network, import or log with it."""
    # Even with this option, uWSGI 2.0 runs no hook before a fork. But it waits for the import lock, as `os.fork` does.
    # Other programs keep a lock of our own, which holds up no import.
    if "py-call-uwsgi-fork-hooks" in getattr(sys.modules.get("uwsgi"), "opt", ()):
        return _import_lock()
    return _own_lock()


def _own_lock() -> RLock:
    return _locks.setdefault(os.getpid(), RLock())


@contextmanager
def _import_lock() -> Iterator[None]:
    # `ssl` imports this codec at its first use. Another thread may be in that import, and need the lock to finish it.
    codecs.lookup("idna")
    _imp.acquire_lock()
    try:
        yield
    finally:
        _imp.release_lock()


def _find_greenlet() -> object:
    getcurrent = getattr(sys.modules.get("greenlet"), "getcurrent", None)
    return None if getcurrent is None else getcurrent()


def _before_fork() -> None:
    _own_lock().acquire(timeout=FORK_WAIT_SECONDS)


def _after_fork_in_parent() -> None:
    with suppress(RuntimeError):  # the wait has timed out
        _own_lock().release()


def _after_fork_in_child() -> None:
    _locks.clear()
    _inherited_workers.update(_workers - {_find_greenlet()})  # a callback that has forked is the child's program
    _workers.clear()
    descriptors = [_disown(sock) for sock in _sockets if sock.fileno() >= 0]
    _sockets.clear()
    if descriptors:
        # Replaced, not closed: a greenlet may still wait for the number, which the next file would get.
        unconnected = _socket.socket(_socket.AF_UNIX)
        for descriptor in descriptors:
            os.dup2(unconnected.fileno(), descriptor, inheritable=False)
        unconnected.close()


def _disown(sock: socket.socket) -> int:
    """Return its number. A daemon closes all descriptors, so a later `sock.close()` would hit one of its new files."""
    is_standard = type(sock).__module__ in ("socket", "ssl")  # with any other, a greenlet may be in a wait
    return sock.detach() if is_standard else sock.fileno()


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork_in_parent, after_in_child=_after_fork_in_child)
