"""Runtime of the sync client; the async one has its own: connections, flags, and work in the background.

`aio/runtime.py` has the same names with `Async`, for event loops.
"""

import os
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager, nullcontext, suppress
from contextvars import ContextVar
from functools import partial
from math import inf
from time import monotonic
from typing import Annotated, BinaryIO, Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.host.forks import in_this_process, park_if_inherited
from etcdkit.base.host.timeouts import WAIT_SECONDS_MAX
from etcdkit.client.durations import Duration, to_timeout
from etcdkit.client.sync.connections import Connections as Connections

# `Background.stop` waits so long for the thread. If a member does not answer it, it ends later by itself.
STOP_SECONDS: Final = 1.0
# These come only where the code expects them. Any other exception may come from a signal handler, at any line.
EXPECTED_ERRORS: Final = (EtcdError, TimeoutError)
# What a signal handler may raise.
INTERRUPTS: Final = BaseException

# What a user's function returns.
type Outcome[Value] = Annotated[Value, "never awaitable"]
_CALLER: ContextVar[tuple[threading.Thread, object]] = ContextVar("caller")


class Flag(threading.Event):
    """Is set once, at the latest at `expires_at`. Unlike an Event, it has no mutex that a signal handler could need."""

    def __init__(self) -> None:
        super().__init__()
        # Checked at each look, because background work comes too late if the process was paused.
        self.expires_at = inf
        self._flag = False  # as in Event, whose `repr` shows it
        self._waiting: list[threading.Lock] = []

    def is_set(self) -> bool:
        if not self._flag and monotonic() >= self.expires_at:
            self.set()
        return self._flag

    def set(self) -> None:
        self._flag = True
        for waiter in tuple(self._waiting):
            with suppress(RuntimeError):  # it is released already
                waiter.release()

    def clear(self) -> None:
        self._flag = False

    def wait(self, timeout: Duration | None = None) -> bool:
        timeout = to_timeout(timeout)
        deadline = inf if timeout is None else monotonic() + timeout
        waiter = threading.Lock()
        waiter.acquire()
        self._waiting.append(waiter)
        try:
            while not self.is_set() and monotonic() < deadline:
                left = min(deadline, self.expires_at) - monotonic()
                waiter.acquire(timeout=min(max(left, 0.0), WAIT_SECONDS_MAX))
                park_if_inherited()
        finally:
            self._waiting.remove(waiter)
        return self.is_set()

    def wait_for(self, seconds: float | None) -> bool:
        """Wait at most that long (None: no limit); return whether it is set."""
        return self.wait(seconds)

    def block_for(self, seconds: float) -> None:
        """Wait outside of a coroutine, where the runtime can. A thread can."""
        self.wait(seconds)


class Home:
    """The process in which something has begun. All its threads are alike."""

    def __init__(self) -> None:
        self._pid = os.getpid()

    @property
    def is_forked(self) -> bool:
        return os.getpid() != self._pid

    @property
    def is_gone(self) -> bool:
        """Whether its background work cannot run in this process any more."""
        return self.is_forked

    @property
    def is_here(self) -> bool:
        """Whether the caller may use its connections."""
        return not self.is_forked

    def call(self, callback: Callable[[], object]) -> None:
        """Call it there; not at all if that place is gone."""
        if not self.is_forked:
            callback()


class Background:
    """Work that goes on in a thread until `stop`. It gets a flag that says when it must end."""

    def __init__(self, work: Callable[[Flag], None], name: str, idle_seconds: float = 0.0) -> None:
        """A thread starts at once, even if the work has nothing to do for `idle_seconds`."""
        self.home = Home()
        self._stopping = Flag()
        self._thread = threading.Thread(target=in_this_process(partial(work, self._stopping)), name=name, daemon=True)

    def start(self) -> None:
        """Call it after storing the object: if this is interrupted, the thread may run, and `stop` must reach it."""
        self._thread.start()

    @property
    def is_caller(self) -> bool:
        return threading.current_thread() is self._thread

    def stop(self, wake: Callable[[], None] | None = None, seconds: float = STOP_SECONDS) -> None:
        """End the work, and wait for that. `wake` is called after the flag is set: it ends what the work waits for."""
        if self.home.is_forked:
            return  # a forked process has no part in its parent's work
        self._stopping.set()
        if wake is not None:
            wake()
        if can_wait() and self._thread.is_alive() and not self.is_caller:
            self._thread.join(seconds)

    def cancel(self, wake: Callable[[], None] | None = None) -> None:
        """End the work from outside of a coroutine, and wait where the runtime can. A thread can."""
        self.stop(wake)


def sleep(seconds: float) -> None:
    time.sleep(seconds)  # looked up now: gevent may have patched it since the import
    park_if_inherited()


def current_caller() -> object:
    """Return an object that stands for the calling thread in its present context.

    A thread of a pool may enter a block for one request, and then work for another one: FastAPI runs dependencies in
    this way. Each piece of work has a context of its own.
    """
    caller = _CALLER.get(None)
    if caller is None or caller[0] is not threading.current_thread():
        caller = threading.current_thread(), object()
        _CALLER.set(caller)
    return caller


def can_wait() -> bool:
    """Return whether other threads run while the caller waits.

    They do not at the interpreter's exit, or if the caller is the hub of gevent or eventlet, as a signal handler is.
    """
    if sys.is_finalizing():
        return False
    greenlet = sys.modules.get("greenlet")
    if greenlet is None or (current := greenlet.getcurrent()).parent is None:
        return True
    gevent, eventlet = sys.modules.get("gevent.hub"), sys.modules.get("eventlet.hubs")
    if gevent is not None and isinstance(current, gevent.Hub):
        return False
    return eventlet is None or current is not eventlet.get_hub().greenlet


def current_home() -> object:
    """Return a value that is equal for all callers that can wait for the same background work."""
    return os.getpid()


def resolve[Value](outcome: Outcome[Value]) -> Value:
    """Return the result of a user's function."""
    if isinstance(outcome, Coroutine):
        outcome.close()
        raise TypeError("Client cannot run a coroutine function: give it a plain function, or use AsyncClient")
    return outcome


def cancel_when(flag: Flag) -> AbstractContextManager[None]:
    """Nothing cancels a thread: the block must look at the flag itself."""
    return nullcontext()


def shielded(work: Callable[[], None]) -> None:
    """Run clean-up work. Nothing cancels a thread."""
    work()


def detach(work: Callable[[], None]) -> None:
    """Start clean-up work for which the caller need not wait. It ends with the process."""
    with suppress(RuntimeError):  # the interpreter ends
        threading.Thread(target=in_this_process(work), daemon=True).start()


def sync_file(file: BinaryIO) -> None:
    """Write a file to the disk."""
    file.flush()
    os.fsync(file.fileno())
