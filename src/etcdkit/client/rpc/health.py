"""What a client knows about its endpoints: which are addresses, which have failed, and whose turn it is."""

from collections.abc import Collection, Sequence
from time import monotonic
from typing import Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.core.failure import Failure, classify
from etcdkit.client.log import logger
from etcdkit.client.rpc import errors
from etcdkit.client.rpc.endpoint import CLEAR_PASSWORD_TEXT, Endpoint
from etcdkit.client.rpc.rotation import Rotation, Setbacks
from etcdkit.transport.grpc.client_call import Address
from etcdkit.transport.grpc.race import STAGGER_SECONDS

# After "no leader". Otherwise that member, which is connected, would overtake each slow attempt to reach another one.
LEADERLESS_STAGGER_SECONDS: Final = 2.0


class Health:
    """A "place" is an index of `endpoints`. As in etcd's client, an endpoint that is no address is never used."""

    def __init__(
        self, endpoints: Sequence[Endpoint], setbacks: Setbacks | None = None, *, needs_tls: bool = False
    ) -> None:
        """`needs_tls`: the client has a password or token, and TLS settings. It then uses no endpoint without TLS."""
        if not endpoints:
            raise EtcdError(errors.NO_ENDPOINTS_TEXT, UNAVAILABLE)
        self.endpoints: list[Endpoint] = []
        self.needs_tls = needs_tls
        self._mistake = ""
        for endpoint in endpoints:
            try:
                Address(endpoint.address)
                if needs_tls and endpoint.is_exposed:
                    raise ValueError(CLEAR_PASSWORD_TEXT % endpoint.text)
            except ValueError as error:
                self._mistake = str(error)
                logger().warning("endpoint is not used: %s", error)
            else:
                self.endpoints.append(endpoint)
        self._rotation = Rotation(len(self.endpoints), setbacks)
        self._answered_at = [0.0] * len(self.endpoints)
        self._failing: set[int] = set()  # logged as failed, and not yet as back
        self._lacks_leader = False  # the last call has failed for that reason

    def next(self) -> int:
        """Return the place whose turn it is. Raise InvalidEndpoint if there is none."""
        if not self.endpoints:
            raise errors.InvalidEndpoint(self._mistake)
        return self._rotation.next(monotonic())

    def turn_to(self, at: int) -> None:
        """Make this place the next one, unless it is avoided."""
        self._rotation.turn_to(at)

    def order(self, first: int, without: Collection[int] = ()) -> list[int]:
        """Return the places in the order in which they are dialled."""
        return [at for at in self._rotation.order(first, monotonic()) if at not in without]

    def stagger_seconds(self, deadline: float | None) -> float:
        """Return the time between the starts of two attempts to connect: all must start well before the deadline."""
        seconds = LEADERLESS_STAGGER_SECONDS if self._lacks_leader else STAGGER_SECONDS
        return seconds if deadline is None else min(seconds, (deadline - monotonic()) / (len(self.endpoints) + 1))

    def note_failure(self, at: int, error: EtcdError) -> None:
        self._rotation.note_failure(at, monotonic())
        self._lacks_leader = classify(error) is Failure.NO_LEADER
        if at not in self._failing:
            self._failing.add(at)
            logger().warning("endpoint %s failed: %s", self.endpoints[at].shown, error.reason or error.text)

    def note_cancelled(self, at: int, began_at: float) -> None:
        """The caller has stopped waiting, which may be its own kind of timeout. That is no cause for a warning."""
        self._rotation.note_cancelled(at, max(began_at, self._answered_at[at]), monotonic())

    def note_connected(self, at: int) -> None:
        """A member that is cut off accepts connections, too: it is avoided until it answers a call."""
        if at in self._failing:
            self._failing.remove(at)
            logger().info("endpoint %s is back", self.endpoints[at].shown)

    def note_success(self, at: int) -> None:
        self._lacks_leader = False
        self._answered_at[at] = monotonic()
        self._rotation.note_success(at)
        if self._failing:
            self.note_connected(at)
