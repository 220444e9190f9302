"""Password queue: decides when a request may start a bcrypt computation. Connections take turns.

    request -> behind those of its connection -> behind the first of each other connection -> started

A request whose client has left is dropped at its turn. A started computation always runs to its end.
"""

import asyncio
from typing import Any, Final, Protocol
from weakref import WeakValueDictionary

from etcdkit.base.errors import UNAVAILABLE, Canceled, RequestTooManyRequests
from etcdkit.base.host.memory_plan import WAITING_LOGIN_BYTES
from etcdkit.transport.flow.reserve import Reserve

# Many more than there are threads, because equal logins can share only a computation that is started.
STARTED_MAX: Final = 128
# One connection delays the others by less than half a second.
STARTED_PER_CONNECTION_MAX: Final = 8
REQUEST_BYTES: Final = 4096
# Without a caller, it is not known whether the client still waits.
UNKNOWN_CALLER_SECONDS_MAX: Final = 30.0


class Caller(Protocol):
    @property
    def peer(self) -> str: ...

    @property
    def closed(self) -> bool: ...


class Turnstile:
    """Lets requests pass in their order, while fewer than a number of computations are unfinished."""

    def __init__(self, started_max: int) -> None:
        self._started_max = started_max
        self._started_count = 0
        self._has_finished = asyncio.Event()
        self.front = asyncio.Lock()
        self.waiting_bytes = 0

    async def wait_room(self) -> None:
        assert self.front.locked()
        while self._started_count >= self._started_max:
            self._has_finished.clear()
            await self._has_finished.wait()

    def add(self, computation: asyncio.Future[Any]) -> None:
        self._started_count += 1
        computation.add_done_callback(self._finish)

    def _finish(self, computation: asyncio.Future[Any]) -> None:
        self._started_count -= 1
        self._has_finished.set()


class PasswordQueue:
    """The requests of one member that wait for bcrypt."""

    def __init__(self, reserve: Reserve) -> None:
        self._reserve = reserve
        self._all = Turnstile(STARTED_MAX)
        # Its waiting requests and its computations keep a connection's turnstile alive.
        self._by_peer: WeakValueDictionary[str, Turnstile] = WeakValueDictionary()

    async def wait_turn(self, caller: Caller | None, password_bytes: int) -> None:
        """Wait until one computation may be added, in the same turn. Raise Canceled or RequestTooManyRequests."""
        own, size = self._turnstile_of(caller), REQUEST_BYTES + password_bytes
        is_lent = self._reserve.is_exhausted and self._reserve.plan.overdraft_bytes > 0  # a burst uses their part
        room_bytes = WAITING_LOGIN_BYTES // 8 if is_lent else WAITING_LOGIN_BYTES
        if own.waiting_bytes + size > room_bytes - self._reserve.login_bytes:  # so it leaves room for others
            raise _refusal()
        own.waiting_bytes += size
        self._reserve.login_bytes += size
        try:
            async with asyncio.timeout(UNKNOWN_CALLER_SECONDS_MAX if caller is None else None), own.front:
                await own.wait_room()
                async with self._all.front:
                    await self._all.wait_room()
        except TimeoutError:
            raise _refusal() from None
        finally:
            own.waiting_bytes -= size
            self._reserve.login_bytes -= size
        if caller is not None and caller.closed:
            raise Canceled

    def add(self, caller: Caller | None, computation: asyncio.Future[Any]) -> None:
        self._turnstile_of(caller).add(computation)
        self._all.add(computation)

    def _turnstile_of(self, caller: Caller | None) -> Turnstile:
        new = Turnstile(STARTED_PER_CONNECTION_MAX)
        return new if caller is None else self._by_peer.setdefault(caller.peer, new)


def _refusal() -> RequestTooManyRequests:
    """Go's client keeps a watch after a failed login only with this code, and with a text that it does not know."""
    return RequestTooManyRequests("etcdserver: too many requests wait for a password check", UNAVAILABLE)
