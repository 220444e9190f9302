"""Password hashing: computes and compares bcrypt hashes on threads, outside the event loop.

A hash takes a tenth of a second of CPU time, by design. So a few threads compute them, and requests wait for
their turn (`password_queue`).

Go's client logs in for each new stream, so hundreds of equal logins can arrive at once. They share the comparison that
is in progress. Nothing is kept after it.

The hashes are those of Go's bcrypt package: `$2a$`, for passwords of at most 72 bytes. A longer new password is
refused; when a password is compared, further bytes are ignored.
"""

import asyncio
import logging
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from etcdkit.base.errors import EtcdError, Stopped
from etcdkit.base.log import log_warn
from etcdkit.server.requests.password_queue import Caller, PasswordQueue
from etcdkit.transport.flow.reserve import Reserve

COST_MIN: Final = 4
COST_MAX: Final = 31
COST_DEFAULT: Final = 10
# Passwords are not compared with hashes of a higher cost, unless `--bcrypt-cost` is higher: 16 takes seconds, 31 takes
# days. Any client may store a hash while authentication is off, and two log-ins with it would block both threads.
COMPARED_COST_MAX: Final = 16
PASSWORD_BYTES_MAX: Final = 72
THREADS: Final = 2
# Version, cost, salt and hash. Stricter than the library, which also accepts other forms of a cost, such as +31.
HASH: Final = re.compile(rb"\$2[abxy]\$([0-9]{2})\$[./A-Za-z0-9]{53}")


class PasswordTooLong(EtcdError):
    """Sent to the client with the unchanged error text of Go's bcrypt package."""

    text = "bcrypt: password length exceeds 72 bytes"


class PasswordHasher:
    """Computes and compares password hashes."""

    def __init__(self, cost: int, log: logging.Logger, reserve: Reserve) -> None:
        if not COST_MIN <= cost <= COST_MAX:
            log_warn(
                log,
                "use default bcrypt cost instead of the invalid given cost",
                min_cost=COST_MIN,
                max_cost=COST_MAX,
                default_cost=COST_DEFAULT,
                given_cost=cost,
            )
            cost = COST_DEFAULT
        self._cost = cost
        self._log = log
        self._pool: ThreadPoolExecutor | None = None
        self._queue = PasswordQueue(reserve)
        self._is_closed = False
        self._comparisons: dict[tuple[bytes, bytes], asyncio.Future[bool]] = {}  # by password and hash

    async def hash(self, password: bytes, caller: Caller | None = None) -> bytes:
        """Return the hash of a new password. Raise EtcdError."""
        if len(password) > PASSWORD_BYTES_MAX:
            raise PasswordTooLong
        cost = self._cost
        await self._queue.wait_turn(caller, len(password))
        return await self._start(caller, lambda: _hash(password, cost))

    async def matches(self, password: bytes, known: bytes, caller: Caller | None = None) -> bool:
        """Compare a password with a hash. Raise EtcdError."""
        parts = HASH.fullmatch(known)
        if parts is None:  # the user has no password
            return False
        cost = int(parts[1])
        if cost > max(COMPARED_COST_MAX, self._cost):
            log_warn(self._log, "refused a password: its stored hash costs too much to compare", bcrypt_cost=cost)
            return False
        # Also for a shared comparison: otherwise a full queue would tell a right guess from a wrong one at no cost.
        await self._queue.wait_turn(caller, len(password))
        key = (password, known)
        if key not in self._comparisons:
            self._comparisons[key] = self._start(caller, lambda: _matches(password, known))
            self._comparisons[key].add_done_callback(lambda _: self._comparisons.pop(key))
        return await asyncio.shield(self._comparisons[key])

    def _start[T](self, caller: Caller | None, work: Callable[[], T]) -> asyncio.Future[T]:
        if self._is_closed:
            raise Stopped
        if self._pool is None:
            self._pool = ThreadPoolExecutor(THREADS, thread_name_prefix="passwords")
        future = asyncio.get_running_loop().run_in_executor(self._pool, work)
        self._queue.add(caller, future)
        return future

    def close(self) -> None:
        """Cancel waiting requests. A hash that a thread computes now may take long, so this does not wait for it."""
        self._is_closed = True
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)


def _hash(password: bytes, cost: int) -> bytes:
    import bcrypt  # imported at the first use, on a thread: this keeps the start fast

    return bcrypt.hashpw(password, bcrypt.gensalt(cost, prefix=b"2a"))


def _matches(password: bytes, known: bytes) -> bool:
    import bcrypt

    try:
        return bcrypt.checkpw(password[:PASSWORD_BYTES_MAX], known)
    except ValueError:  # invalid cost or salt
        return False
