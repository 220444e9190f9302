"""Attempts to register with a discovery service: the delays between them, and the refusals that end them.

While the service does not answer, requests are repeated without end, at growing intervals.
"""

import asyncio
import logging
from typing import Final

from etcdkit.base.log import Duration, log_info

INVALID_URL: Final = "discovery: invalid URL"
INVALID_PEER_URL: Final = "discovery: invalid peer URL"
BAD_SIZE: Final = "discovery: size key is bad"
NO_SIZE: Final = "discovery: size key not found"
DUPLICATE_ID: Final = "discovery: found duplicate id"
DUPLICATE_NAME: Final = "discovery: found duplicate name"
FULL: Final = "discovery: cluster is full"
BAD_ENDPOINT: Final = "discovery: bad discovery endpoint"

# Go reads sizes as 64-bit numbers, v3's with a sign. A cluster of a thousand members is not realistic (etcd advises
# seven).
SIZE_MAX: Final = 1_000


class Refused(Exception):
    """Discovery refuses this member. `str()` is one of the texts above."""


class Backoff:
    """The delays between attempts: 2, 4, 8 ... 256 seconds, then always 256, as in upstream."""

    SHIFT_MAX: Final = 8

    def __init__(self, log: logging.Logger, *, url: str, unit_seconds: float = 1.0) -> None:
        self._log = log
        self._url = url
        self._unit_seconds = unit_seconds
        self.count = 0

    async def wait(self, step: str) -> None:
        self.count += 1
        seconds = (1 << min(self.count, self.SHIFT_MAX)) * self._unit_seconds
        text = "retry connecting to discovery service"
        log_info(self._log, text, url=self._url, reason=step, backoff=Duration(seconds))
        await asyncio.sleep(seconds)
