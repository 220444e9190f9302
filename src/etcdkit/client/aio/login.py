"""One login for all threads, event loops, watches and leases of a client.

A member needs a tenth of a second of CPU to check a password. So the login runs in the background: a caller whose time
is over leaves it running, and the next caller waits for the same one.
"""

from functools import partial
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.runtime import AsyncBackground, AsyncConnections, AsyncFlag, current_home
from etcdkit.client.core.failure import CLOSED_REASON, with_reason

# sync: from etcdkit.client.reentry import count_entries
from etcdkit.client.rpc.aio_caller import AsyncCaller, AsyncLogin
from etcdkit.client.rpc.aio_pool import AsyncPool

# The least time for a login: hundreds of clients may log in at once. A longer timeout of the client counts instead.
LOGIN_SECONDS: Final = 60.0
# How soon a waiting caller notices the end of its time, or of its client.
LOOK_SECONDS: Final = 0.05


class _Attempt:
    def __init__(self, pool: AsyncPool) -> None:
        self.pool = pool  # of the call that has started it
        self.is_over = AsyncFlag()
        self.error: EtcdError | None = None
        self.work: AsyncBackground | None = None


class AsyncSharedLogin(AsyncLogin):
    """The token of a client."""

    def __init__(self, connections: AsyncConnections, timeout: float | None) -> None:
        super().__init__(None)
        self._connections = connections
        self._seconds = None if timeout is None else max(timeout, LOGIN_SECONDS)
        self._attempts: dict[object, _Attempt] = {}  # by `current_home`; a lock would not survive a fork

    async def renew(self, client: AsyncCaller, deadline: float | None) -> None:
        # sync: if count_entries() > 1:  # in a signal handler: the shared login may wait for this thread
        # sync:     return super().renew(client, deadline)
        pool = client._pool
        await client.connected(deadline)  # if no member can be reached, this says why
        home, own = current_home(), _Attempt(pool)
        try:
            attempt = self._attempts.setdefault(home, own)
            if attempt is own:
                own.work = AsyncBackground(partial(self._log_in, home, own, client), "login")
                own.work.start()
        except BaseException as failure:  # no call may wait for a login that has not started
            self._forget(home, own)
            if not isinstance(failure, RuntimeError):
                raise
            return await super().renew(client, deadline)  # no thread can start while the interpreter ends
        while not await attempt.is_over.wait_for(LOOK_SECONDS):
            pool.check_open()
            await client.connected(deadline)
        if (error := attempt.error) is not None:
            if error.reason != CLOSED_REASON:  # otherwise only the caller's own pool tells whether its call has ended
                raise with_reason(type(error)(error.text, error.code), error.reason)
            # sync: super().renew(client, deadline)  # the next `close` could end another shared login

    async def close(self) -> None:
        """End the login that runs, if its connections were closed. Later calls that wait for it start another one."""
        attempt = self._attempts.get(current_home())
        if attempt is not None and attempt.work is not None and attempt.pool.is_over:
            self._forget(current_home(), attempt)
            await attempt.work.stop()

    async def _log_in(self, home: object, attempt: _Attempt, client: AsyncCaller, stopping: AsyncFlag) -> None:
        try:
            # sync: # This thread's own connections. They end with it: there may be no next thread to use them.
            # sync: client = self._connections.current(is_exposed=True)
            if self.token is None and not attempt.pool.is_over:
                await client.authenticate(self._seconds)
        except EtcdError as error:
            attempt.error = error
        finally:
            self._forget(home, attempt)

    def _forget(self, home: object, attempt: _Attempt) -> None:
        if self._attempts.get(home) is attempt:
            self._attempts.pop(home, None)
        attempt.is_over.set()
