"""The endpoints of a gateway, and the selection of one for each new connection.

Rules
  * Only active endpoints of the lowest priority number are used (RFC 2782).
  * Of these, one is drawn at random by weight. Endpoints with weight 0 take turns; beside weighted ones they get one
    connection in a hundred.
  * An endpoint that could not be reached is inactive until a later attempt reaches it.

etcd ignores priorities if the endpoints take turns, and so sends connections to standby members; this gateway does not.
Upstream: server/proxy/tcpproxy/userspace.go.
"""

import random
from collections.abc import Sequence
from typing import Final

from etcdkit.transport.srv import SrvTarget

# Beside weighted endpoints, one connection in so many goes to an endpoint with weight 0, on average.
UNWEIGHTED_SHARE: Final = 100


class GatewayEndpoint:
    """One endpoint. `server_name` is the name that its certificate must have; empty if it is not verified."""

    __slots__ = ("target", "server_name", "is_active")

    def __init__(self, target: SrvTarget, server_name: str = "") -> None:
        self.target = target
        self.server_name = server_name
        self.is_active = True


class Remotes:
    """All endpoints of one gateway."""

    def __init__(self, remotes: Sequence[GatewayEndpoint], rng: random.Random) -> None:
        self._remotes = remotes
        self._rng = rng
        self._next = 0  # The position after the endpoint that was used last.

    @property
    def inactive(self) -> list[GatewayEndpoint]:
        return [remote for remote in self._remotes if not remote.is_active]

    def pick(self) -> GatewayEndpoint | None:
        """Return the endpoint for the next connection; None if no endpoint is active."""
        active = [remote for remote in self._remotes if remote.is_active]
        if not active:
            return None
        best = min(remote.target.priority for remote in active)
        candidates = [remote for remote in active if remote.target.priority == best]
        weighted = [remote for remote in candidates if remote.target.weight]
        unweighted = [remote for remote in candidates if not remote.target.weight]
        if unweighted and (not weighted or self._rng.randrange(UNWEIGHTED_SHARE) == 0):
            return self._take_turn(unweighted)
        return self._rng.choices(weighted, [remote.target.weight for remote in weighted])[0]

    def _take_turn(self, candidates: list[GatewayEndpoint]) -> GatewayEndpoint:
        positions = [position for position, remote in enumerate(self._remotes) if remote in candidates]
        position = next((each for each in positions if each >= self._next), positions[0])
        self._next = position + 1
        return self._remotes[position]
