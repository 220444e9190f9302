"""Limits for one client: requests and bytes a second.

A client may use one second's worth at once. A request passes while any bytes are left, and it and its answer are paid
for afterwards: so a request larger than the limit passes too, and the client then waits longer.

A small request waits only for the bytes of other small requests. So a client's reads and writes of single keys, such as
Kubernetes' leader leases, go on while it pays for a large list. A large request waits for all bytes.

A refusal is held back for a moment. A client that asks again at once would otherwise keep the member as busy as
without a limit.
"""

import asyncio
import random
import re
from collections.abc import Callable, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Final

from etcdkit.api.traffic.visit import Allowance, Visit

# One second, and room for rounding errors.
BURST_SECONDS: Final = 1.000001
# Some megabytes. Above it, the half that has used least is forgotten.
CLIENTS_MAX: Final = 10_000
# The time is random, so that refusals that came together do not come back together. It is short, because the requests
# count against the memory budget meanwhile.
HOLD_SECONDS_MIN: Final = 0.05
HOLD_SECONDS_MAX: Final = 0.45
# The most that a small request may have.
SMALL_BYTES_MAX: Final = 16 * 1024
# What was meant as an address or a network: names of users and certificates do not look like this.
_LIKE_ADDRESS: Final = re.compile(
    r"\*$|\[|\d+\.[\d.*]+([/:\-\s].*)?$|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.*]*([/%].*)?$"
)


class Exemptions:
    """The clients that have no limit."""

    def __init__(self, entries: Sequence[str]) -> None:
        """Raise ValueError for an entry that looks like an address or a network, but is none."""
        names = [entry.strip() for entry in entries if entry.strip()]
        self._names = {name.encode("utf-8", "surrogateescape") for name in names}
        self._networks: list[IPv4Network | IPv6Network] = [ip_network(it) for it in names if _LIKE_ADDRESS.match(it)]
        self._by_address: dict[str, bool] = {}

    def covers(self, name: bytes, address: str) -> bool:
        is_exempt = self._by_address.get(address)
        if is_exempt is None:
            if len(self._by_address) >= CLIENTS_MAX:
                self._by_address.clear()
            is_exempt = self._by_address[address] = self._covers_address(address)
        return is_exempt or name in self._names

    def _covers_address(self, address: str) -> bool:
        try:
            parsed = ip_address(address)
        except ValueError:
            return b"unix" in self._names
        return any([parsed in network for network in self._networks])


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
        self._exempt = Exemptions(exempt)
        self._allowances: dict[str | bytes, Allowance] = {}  # by address (str) or name (bytes)
        self.refused_totals = {"requests": 0, "bytes": 0}  # by the limit that was reached

    def maybe_admit(self, visit: Visit, size: int) -> bool:
        """Return whether the client may make a request now; if so, charge it."""
        name, address, now = visit.name, visit.address, self._loop.time()
        if self._exempt.covers(name, address):
            return True
        allowance = self._find(name if name and self._is_by_user else address)
        requests_until = max(allowance.requests_until, now) + self._request_seconds
        bytes_until = allowance.small_bytes_until if visit.is_small else allowance.bytes_until
        if requests_until > now + BURST_SECONDS or bytes_until > now + BURST_SECONDS:
            self.refused_totals["requests" if requests_until > now + BURST_SECONDS else "bytes"] += 1
            return False
        allowance.requests_until = requests_until
        visit.allowance = allowance
        self.charge(visit, size)
        return True

    def charge(self, visit: Visit, size: int) -> None:
        allowance = visit.allowance
        if allowance is not None:
            now, seconds = self._loop.time(), size * self._byte_seconds
            allowance.bytes_until = max(allowance.bytes_until, now) + seconds
            if visit.is_small:
                allowance.small_bytes_until = max(allowance.small_bytes_until, now) + seconds

    def _find(self, client: str | bytes) -> Allowance:
        allowance = self._allowances.get(client)
        if allowance is None:
            if len(self._allowances) >= CLIENTS_MAX:
                by_use = sorted(self._allowances.items(), key=lambda it: max(it[1].requests_until, it[1].bytes_until))
                self._allowances = dict(by_use[CLIENTS_MAX // 2 :])
            allowance = self._allowances[client] = Allowance()
        return allowance

    def hold(self, deadline: float | None, refuse: Callable[[], object]) -> None:
        """Call `refuse` after a moment; before the deadline, so that the client learns that nothing was written."""
        seconds = random.uniform(HOLD_SECONDS_MIN, HOLD_SECONDS_MAX)
        if deadline is not None:
            seconds = min(seconds, (deadline - self._loop.time()) / 2)
        self._loop.call_later(seconds, refuse)
