"""The interface of a member for the operations endpoints."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from etcdkit.server.metrics.source import HealthCounts

STARTING_TEXT: Final = "the member is starting, and does not serve clients yet"


class RaisedAlarm(NamedTuple):
    member_id: int
    name: str  # NOSPACE, CORRUPT


class HealthSource(Protocol):
    """A member, as its health checks and /metrics see it. Only `check_read` waits."""

    @property
    def health(self) -> HealthCounts:
        """The counters of failed and successful health checks; /metrics shows them."""

    def is_starting(self) -> bool:
        """Return whether the client ports have yet to open."""

    def wait_reason(self) -> str:
        """Return why the start waits for peers; nothing if it does not."""

    def alarms(self) -> Sequence[RaisedAlarm]: ...

    def leader_id(self) -> int:
        """Return the leader's id, or 0."""

    def is_learner(self) -> bool: ...

    async def check_read(self, *, serializable: bool) -> None:
        """Read a key as a client would. Raise EtcdError if that fails; takes at most the request timeout."""

    def metrics_text(self) -> bytes: ...


class OpsSource(HealthSource, Protocol):
    """A running member, as all endpoints see it."""

    def versions(self) -> Mapping[str, str]:
        """Return the content of /version."""

    def raft_status(self) -> Mapping[str, object]:
        """Return the raft status for /debug/vars."""
