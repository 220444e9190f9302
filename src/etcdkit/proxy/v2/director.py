"""The director: selects the members that get requests, from the cluster's list without those that failed recently.

The list is refreshed every `refresh_seconds`, in a new random order; until then the first available member gets all
requests. Upstream: server/proxy/httpproxy/director.go.
"""

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from etcdkit.base.log import log_info

# With an interval of at least this, an empty list is refreshed every second.
REFRESH_SECONDS_LONG: Final = 30.0
REFRESH_SECONDS_EMPTY: Final = 1.0
# etcd refreshes without a pause if the interval is 0.
REFRESH_SECONDS_MIN: Final = 0.1


class UpstreamEndpoint:
    """One client URL of a member."""

    __slots__ = ("url", "is_available")

    def __init__(self, url: str) -> None:
        self.url = url
        self.is_available = True


class Director:
    """The members' client URLs. `find_urls` asks the cluster for them; it returns none if no member answers."""

    def __init__(
        self,
        find_urls: Callable[[], Awaitable[Sequence[str]]],
        *,
        failure_wait_seconds: float,
        refresh_seconds: float,
        rng: random.Random,
        log: logging.Logger,
    ) -> None:
        self._find_urls = find_urls
        self._failure_wait_seconds = failure_wait_seconds
        self._refresh_seconds = max(refresh_seconds, REFRESH_SECONDS_MIN)
        self._rng = rng
        self._log = log
        self._endpoints: list[UpstreamEndpoint] = []
        self._has_found = False

    @property
    def available(self) -> list[UpstreamEndpoint]:
        return [endpoint for endpoint in self._endpoints if endpoint.is_available]

    async def refresh(self) -> None:
        """Get the list of members from the cluster."""
        endpoints = [UpstreamEndpoint(url) for url in await self._find_urls()]
        self._rng.shuffle(endpoints)
        self._endpoints = endpoints
        if endpoints and not self._has_found:
            self._has_found = True
            log_info(self._log, "endpoints found", endpoints=[endpoint.url for endpoint in endpoints])

    async def keep_refreshing(self) -> None:
        """Refresh the list regularly. Never returns."""
        while True:
            is_short = self._refresh_seconds >= REFRESH_SECONDS_LONG and not self.available
            await asyncio.sleep(REFRESH_SECONDS_EMPTY if is_short else self._refresh_seconds)
            await self.refresh()

    def fail(self, endpoint: UpstreamEndpoint) -> None:
        """Do not use the endpoint for a while."""
        if not endpoint.is_available:
            return
        endpoint.is_available = False
        log_info(self._log, "marked endpoint unavailable", endpoint=endpoint.url)
        asyncio.get_running_loop().call_later(self._failure_wait_seconds, self._retest, endpoint)

    def _retest(self, endpoint: UpstreamEndpoint) -> None:
        endpoint.is_available = True
        log_info(self._log, "marked endpoint available, to retest connectivity", endpoint=endpoint.url)
