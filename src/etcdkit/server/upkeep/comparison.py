"""Compares the members' data without any flag, and keeps the results for the metrics. It raises no alarm.

The leader compares its hash with those of the connected etcdkit members: once an hour, and soon after one has joined or
has come back. corruption_check.py says what a difference is. A false one must not stop writes, so it is only reported.

Rules
  * A member that could not be compared keeps its last result, or has none. "Not compared" is not "equal".
  * A former leader goes on while it knows a difference. Otherwise its alert would outlast the repair.
  * After a comparison, a member rests a hundred times as long as it has worked on its hash. So it uses less than 1% of
    a core, even with a huge store, or if a member reconnects again and again.
  * The pause after an incomplete comparison doubles each time, up to the interval.
  * No comparison begins while the member is short of space, and a hash ends then: it holds up the compaction.

Upstream members are left out: a hash cannot give way there, and some versions hash the same history differently.
"""

from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple, Protocol

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_error, log_info
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.environment import Environment
from etcdkit.server.membership.peer_requests import MemberLookup
from etcdkit.state.members import Member

INTERVAL_SECONDS: Final = 3600.0
# A member that has just connected first catches up. This is also the shortest pause.
SETTLE_SECONDS: Final = 30.0
REST_FACTOR: Final = 100
DIFFERENCE_TEXT: Final = "members have different data; run `etcdctl doctor`"


class Connections(Protocol):
    def active_since(self, member_id: int) -> float | None: ...

    def runs_etcdkit(self, member_id: int) -> bool: ...


class ComparedMembers:
    """The other members that can be compared now. Implements `MemberLookup`."""

    def __init__(self, members: MemberLookup, connections: Connections) -> None:
        self._members = members
        self._connections = connections

    def get_members(self) -> list[Member]:
        return [member for member in self._members.get_members() if self.find_connected_at(member.id) is not None]

    def find_connected_at(self, member_id: int) -> float | None:
        return self._connections.active_since(member_id) if self._connections.runs_etcdkit(member_id) else None


class ComparisonResult(NamedTuple):
    """The last completed comparison with one member."""

    differs: bool
    began_at: float  # in the loop's time
    unix_seconds: float


NOT_COMPARED: Final = ComparisonResult(False, float("-inf"), 0.0)


class MemberComparison:
    """The comparisons of one member."""

    def __init__(
        self,
        environment: Environment,
        members: MemberLookup,
        compared: ComparedMembers,
        *,
        compare: Callable[[], Awaitable[dict[int, bool]]],
        get_hash_seconds: Callable[[], float],
        is_leader: Callable[[], bool],
        must_give_way: Callable[[], bool],
        tasks: TaskOwner,
        member_id: int,
    ) -> None:
        """`compare` returns whether each member differs that could be compared. It raises EtcdError."""
        self._environment = environment
        self._members = members
        self._compared = compared
        self._compare = compare
        self._get_hash_seconds = get_hash_seconds
        self._is_leader = is_leader
        self._must_give_way = must_give_way
        self._tasks = tasks
        self._member_id = member_id
        self._outcomes: dict[int, ComparisonResult] = {}
        self._pause_seconds = SETTLE_SECONDS
        self._rests_until = environment.loop.time() + SETTLE_SECONDS  # infinite while a comparison runs

    @property
    def outcomes(self) -> dict[int, ComparisonResult]:
        """Of each other member."""
        others = [member.id for member in self._members.get_members() if member.id != self._member_id]
        return {member_id: self._outcomes.get(member_id, NOT_COMPARED) for member_id in others}

    def tick(self, now: float) -> None:
        """Start a comparison if one is due."""
        if now < self._rests_until or not (self._is_leader() or self._outcomes):
            return
        outcomes = self.outcomes
        if not self._is_leader() and not any(outcome.differs for outcome in outcomes.values()):
            return
        due = {member_id for member_id, outcome in outcomes.items() if self._is_due(member_id, outcome, now)}
        if due and not self._must_give_way():
            self._rests_until = float("inf")
            self._tasks.start(self._run(due, now))

    def _is_due(self, member_id: int, last: ComparisonResult, now: float) -> bool:
        connected_at = self._compared.find_connected_at(member_id)
        if connected_at is None or now < connected_at + SETTLE_SECONDS:
            return False
        return connected_at > last.began_at or now >= last.began_at + INTERVAL_SECONDS

    async def _run(self, due: set[int], began_at: float) -> None:
        environment, hashed_before = self._environment, self._get_hash_seconds()
        try:
            found = await self._compare()
        except EtcdError as error:
            log_info(environment.log, "did not finish the comparison of the members' data", error=error.text)
            found = {}
        else:
            self._report(found)
        self._outcomes = self.outcomes | {
            member_id: ComparisonResult(differs, began_at, environment.wall_ns() / 1e9)
            for member_id, differs in found.items()
        }
        is_complete = due <= found.keys()
        self._pause_seconds = SETTLE_SECONDS if is_complete else min(2 * self._pause_seconds, INTERVAL_SECONDS)
        rest_seconds = REST_FACTOR * (self._get_hash_seconds() - hashed_before)
        self._rests_until = environment.loop.time() + max(self._pause_seconds, rest_seconds)

    def _report(self, found: dict[int, bool]) -> None:
        report, text = (log_error, DIFFERENCE_TEXT) if any(found.values()) else (log_info, "compared the members' data")
        report(
            self._environment.log,
            text,
            local_member_id=format_id(self._member_id),
            different=[format_id(member_id) for member_id, differs in found.items() if differs],
            equal=[format_id(member_id) for member_id, differs in found.items() if not differs],
            not_compared=[format_id(member_id) for member_id in self.outcomes if member_id not in found],
        )
