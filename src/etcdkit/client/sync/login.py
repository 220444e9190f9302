# Generated from client/aio/login.py by tools/generate_sync_client.py. Do not edit.
"""One login for all threads, event loops, watches and leases of a client.

A member needs a tenth of a second of CPU to check a password. So the login runs in the background: a caller whose time
is over leaves it running, and the next caller waits for the same one.
"""

from functools import partial
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import CLOSED_REASON, with_reason
from etcdkit.client.reentry import count_entries
from etcdkit.client.rpc.caller import Caller, Login
from etcdkit.client.rpc.pool import Pool
from etcdkit.client.sync.runtime import Background, Connections, Flag, current_home

# The least time for a login: hundreds of clients may log in at once. A longer timeout of the client counts instead.
LOGIN_SECONDS: Final = 60.0
# How soon a waiting caller notices the end of its time, or of its client.
LOOK_SECONDS: Final = 0.05


class _Attempt:
    def __init__(self, pool: Pool) -> None:
        self.pool = pool  # of the call that has started it
        self.is_over = Flag()
        self.error: EtcdError | None = None
        self.work: Background | None = None


class SharedLogin(Login):
    """The token of a client."""

    def __init__(self, connections: Connections, timeout: float | None) -> None:
        super().__init__(None)
        self._connections = connections
        self._seconds = None if timeout is None else max(timeout, LOGIN_SECONDS)
        self._attempts: dict[object, _Attempt] = {}  # by `current_home`; a lock would not survive a fork

    def renew(self, client: Caller, deadline: float | None) -> None:
        if count_entries() > 1:  # in a signal handler: the shared login may wait for this thread
            return super().renew(client, deadline)
        pool = client._pool
        client.connected(deadline)  # if no member can be reached, this says why
        home, own = current_home(), _Attempt(pool)
        try:
            attempt = self._attempts.setdefault(home, own)
            if attempt is own:
                own.work = Background(partial(self._log_in, home, own, client), "login")
                own.work.start()
        except BaseException as failure:  # no call may wait for a login that has not started
            self._forget(home, own)
            if not isinstance(failure, RuntimeError):
                raise
            return super().renew(client, deadline)  # no thread can start while the interpreter ends
        while not attempt.is_over.wait_for(LOOK_SECONDS):
            pool.check_open()
            client.connected(deadline)
        if (error := attempt.error) is not None:
            if error.reason != CLOSED_REASON:  # otherwise only the caller's own pool tells whether its call has ended
                raise with_reason(type(error)(error.text, error.code), error.reason)
            super().renew(client, deadline)  # the next `close` could end another shared login

    def close(self) -> None:
        """End the login that runs, if its connections were closed. Later calls that wait for it start another one."""
        attempt = self._attempts.get(current_home())
        if attempt is not None and attempt.work is not None and attempt.pool.is_over:
            self._forget(current_home(), attempt)
            attempt.work.stop()

    def _log_in(self, home: object, attempt: _Attempt, client: Caller, stopping: Flag) -> None:
        try:
            # This thread's own connections. They end with it: there may be no next thread to use them.
            client = self._connections.current(is_exposed=True)
            if self.token is None and not attempt.pool.is_over:
                client.authenticate(self._seconds)
        except EtcdError as error:
            attempt.error = error
        finally:
            self._forget(home, attempt)

    def _forget(self, home: object, attempt: _Attempt) -> None:
        if self._attempts.get(home) is attempt:
            self._attempts.pop(home, None)
        attempt.is_over.set()
