"""Sends an idempotent request to several URLs of one member, and keeps the first answer.

Whole requests race, not only their connections: a network may begin to drop the packets of an open connection.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from etcdkit.transport.grpc.aio_race import AsyncRace
from etcdkit.transport.grpc.race import STAGGER_SECONDS

# The lead of the URL that answered last. With the usual stagger, a busy member would get each request twice.
HEAD_START_SECONDS: Final = 1.0


class UrlRace:
    """Remembers the URL that answered last, and begins with it."""

    def __init__(self) -> None:
        self._last_winner = ""

    async def ask[T](self, urls: Sequence[str], send: Callable[[str], Awaitable[T | None]]) -> T | None:
        """Return the first result of `send` that is not None. An exception is an answer, too, and is raised."""
        if len(urls) == 1:
            return await send(urls[0])
        answers: dict[str, T | Exception | None] = {}

        async def attempt(url: str) -> None:
            try:
                answers[url] = await send(url)
            except Exception as error:
                answers[url] = error
            if answers[url] is None:
                raise ConnectionError(url)

        race = AsyncRace(attempt, HEAD_START_SECONDS if self._last_winner in urls else STAGGER_SECONDS)
        winner = await race.run(sorted(urls, key=lambda url: url != self._last_winner))
        if winner is None:
            return None
        self._last_winner = winner
        answer = answers[winner]
        if isinstance(answer, Exception):
            raise answer
        return answer
