"""Tells the simple tokens when this member was last up to date, so that an old login gets no new lifetime.

A login's entry has no time. A member that was down, cut off or slow applies it late, and cannot see how late. But after
a linearizable read it has applied all earlier logins, so each further one is younger than that read.

While authentication is on, the member therefore makes such a read about once a second. This needs no common clock.
A member that lags during `auth enable` may refuse the first tokens, so that their clients log in again.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress

from etcdkit.base.errors import EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.tokens import SimpleTokens


class TokenAge:
    """That of one member. Other kinds of tokens have their time in them."""

    def __init__(self, auth: AuthStore, wait_linearizable: Callable[[], Awaitable[object]], tasks: TaskOwner) -> None:
        self._auth = auth
        self._wait_linearizable = wait_linearizable
        self._tasks = tasks
        self._is_reading = False
        if isinstance(auth.tokens, SimpleTokens):
            auth.tokens.up_to_date_at = -math.inf  # the log may have logins of any age

    def maybe_read(self) -> None:
        """Call it often while there is a leader."""
        tokens = self._auth.tokens
        if self._auth.is_enabled and not self._is_reading and isinstance(tokens, SimpleTokens) and tokens.needs_news:
            self._is_reading = True
            self._tasks.start(self._read())

    async def _read(self) -> None:
        with suppress(EtcdError):
            await read_for_tokens(self._auth, self._wait_linearizable)
        self._is_reading = False


async def read_for_tokens(auth: AuthStore, wait_linearizable: Callable[[], Awaitable[object]]) -> None:
    """Make a linearizable read. Only its beginning counts, because the member may stall before it ends."""
    began = asyncio.get_running_loop().time()
    await wait_linearizable()
    auth.tokens.note_applied_until(began)
