"""Load: many clients that write keys with random names, each one after the other."""

import asyncio
import os
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from math import nan, sqrt
from time import monotonic
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.etcdctl.schedule import LoadSchedule
from etcdkit.client.rpc.aio import AsyncRpcClient

# The part of a key that differs from all others; zeros follow.
RANDOM_BYTES: Final = 9


class LoadResult:
    """What was measured. `errors` counts the failed requests by their text; all else is about the others."""

    def __init__(self, seconds: float, latencies: Sequence[float], errors: Counter[str]) -> None:
        self.errors = errors
        self.per_second = len(latencies) / seconds if latencies else 0.0
        self.slowest_seconds = max(latencies, default=0.0)
        self.deviation_seconds = _deviation(latencies)


def _deviation(values: Sequence[float]) -> float:
    """Return the standard deviation; "not a number" without values, as in etcdctl."""
    if not values:
        return nan
    mean = sum(values) / len(values)
    return sqrt(sum((value - mean) ** 2 for value in values) / len(values))


class Load:
    """One run. `finished` counts the requests that were answered."""

    def __init__(self, clients: Sequence[AsyncRpcClient], *, prefix: bytes, key_bytes: int, value_bytes: int) -> None:
        self._clients = clients
        self._prefix = prefix
        self._key_zeros = bytes(key_bytes - RANDOM_BYTES)
        self._value = bytes(value_bytes)
        self._latencies: list[float] = []
        self._errors: Counter[str] = Counter()
        self._answered_at = 0.0  # the last answer
        self.is_stopped = False

    @property
    def finished(self) -> int:
        return len(self._latencies) + self._errors.total()

    async def connect(self) -> None:
        """Let each client connect to each endpoint and authenticate, so that this is not measured."""
        async with asyncio.TaskGroup() as tasks:
            for client in self._clients:
                tasks.create_task(self._connect(client))

    async def run(self, schedule: LoadSchedule) -> LoadResult:
        """Write until the schedule or `stop` ends it."""
        began = monotonic()
        async with asyncio.TaskGroup() as tasks:
            for client in self._clients:
                tasks.create_task(self._write(client, schedule))
        return LoadResult(self._answered_at - began, self._latencies, self._errors)

    def stop(self) -> None:
        """Start no more requests."""
        self.is_stopped = True

    async def close(self) -> None:
        for client in self._clients:
            await client.close()

    async def _connect(self, client: AsyncRpcClient) -> None:
        # If this fails, the client's first write fails, too, and is counted.
        with suppress(EtcdError):
            for _ in client.endpoints:
                await client.kv.get(self._prefix, prefix=True, limit=1, timeout=None)

    async def _write(self, client: AsyncRpcClient, schedule: LoadSchedule) -> None:
        while (start := schedule.next_start(monotonic())) is not None:
            await asyncio.sleep(start - monotonic())
            if self.is_stopped:
                return
            key = self._prefix + os.urandom(RANDOM_BYTES) + self._key_zeros
            began = monotonic()
            try:
                await client.kv.put(key, self._value, timeout=None)
            except EtcdError as error:
                self._errors[str(error)] += 1
            else:
                self._latencies.append(monotonic() - began)
            self._answered_at = monotonic()
