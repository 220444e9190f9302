"""Limits for one client: requests and bytes a second.

A client may use one second's worth at once. A request passes while any bytes are left, and it and its answer are paid
for afterwards: so a request larger than the limit passes too, and the client then waits longer.

A refusal is held back for a moment. A client that asks again at once would otherwise keep the member as busy as
without a limit.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Sequence
from typing import Final

from etcdkit.api.traffic.visit import Allowance, Visit

# One second, and room for rounding errors.
BURST_SECONDS: Final = 1.000001
# Some megabytes. Above it, the half that has used least is forgotten.
CLIENTS_MAX: Final = 10_000
# The time is random, so that refusals that came together do not come back together. It is short, because a connection
# with too many open calls is not read, and its lease renewals wait as long.
HOLD_SECONDS_MIN: Final = 0.05
HOLD_SECONDS_MAX: Final = 0.45
# The memory of held requests, with what a call itself takes. Further ones are refused at once.
HELD_BYTES_MAX: Final = 32 << 20
CALL_BYTES: Final = 2048


class ClientLimits:
    """The allowances of all clients of one member. A rate of 0 is no limit."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        *,
        requests_per_second: int,
        bytes_per_second: int,
        is_by_user: bool,
        exempt: Sequence[str],
    ) -> None:
        self._loop = loop
        self._request_seconds = 1 / requests_per_second if requests_per_second else 0.0
        self._byte_seconds = 1 / bytes_per_second if bytes_per_second else 0.0
        self._is_by_user = is_by_user
        self._exempt = {*exempt, *[name.encode("utf-8", "surrogateescape") for name in exempt]}
        self._allowances: dict[str | bytes, Allowance] = {}  # by address (str) or name (bytes)
        self._held_bytes = 0
        self.refused_totals = {"requests": 0, "bytes": 0}  # by the limit that was reached

    def maybe_admit(self, visit: Visit, size: int) -> bool:
        """Return whether the client may make a request now; if so, charge it."""
        name, address, now = visit.name, visit.address, self._loop.time()
        if name in self._exempt or address in self._exempt:
            return True
        allowance = self._find(name if name and self._is_by_user else address)
        requests_until = max(allowance.requests_until, now) + self._request_seconds
        if requests_until > now + BURST_SECONDS or allowance.bytes_until > now + BURST_SECONDS:
            self.refused_totals["requests" if requests_until > now + BURST_SECONDS else "bytes"] += 1
            return False
        allowance.requests_until = requests_until
        visit.allowance = allowance
        self.charge(allowance, size)
        return True

    def charge(self, allowance: Allowance, size: int) -> None:
        allowance.bytes_until = max(allowance.bytes_until, self._loop.time()) + size * self._byte_seconds

    def refund(self, allowance: Allowance, size: int) -> None:
        """Give back what `maybe_admit` has charged."""
        allowance.requests_until -= self._request_seconds
        allowance.bytes_until -= size * self._byte_seconds

    def _find(self, client: str | bytes) -> Allowance:
        allowance = self._allowances.get(client)
        if allowance is None:
            if len(self._allowances) >= CLIENTS_MAX:
                by_use = sorted(self._allowances.items(), key=lambda it: max(it[1].requests_until, it[1].bytes_until))
                self._allowances = dict(by_use[CLIENTS_MAX // 2 :])
            allowance = self._allowances[client] = Allowance()
        return allowance

    def hold(self, size: int, deadline: float | None, refuse: Callable[[], object]) -> None:
        """Call `refuse` after a moment; before the deadline, so that the client learns that nothing was written."""
        size += CALL_BYTES
        if self._held_bytes + size > HELD_BYTES_MAX:
            refuse()
            return
        seconds = random.uniform(HOLD_SECONDS_MIN, HOLD_SECONDS_MAX)
        if deadline is not None:
            seconds = min(seconds, (deadline - self._loop.time()) / 2)
        self._held_bytes += size
        self._loop.call_later(seconds, self._release, size, refuse)

    def _release(self, size: int, refuse: Callable[[], object]) -> None:
        self._held_bytes -= size
        refuse()
