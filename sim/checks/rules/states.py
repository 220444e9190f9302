"""The state in memory at each index: the same on all members, after entries, a restart or a snapshot.

All keys are read where a client would be lucky to come: after a restart or a snapshot, and in the middle of an entry.
"""

from typing import NamedTuple

from etcdkit.base.invariant import InvariantError
from etcdkit.state.alarm import NOSPACE
from etcdkit.state.apply.state_machine import StateMachine
from sim.checks.model import Model, read_items
from sim.workloads.requests import ALL_KEYS, Range, Response, read_answer, to_proposal


class StateSummary(NamedTuple):
    revision: int
    compact_revision: int
    leases: dict[int, tuple[int, list[bytes]]]  # TTL and keys, by id
    checkpoints: dict[int, int]  # by the id of the lease
    is_full: bool
    is_auth_enabled: bool
    auth_revision: int
    is_guarded: bool


def summarize(state: StateMachine) -> StateSummary:
    lessor, auth = state.lessor, state.applier.auth
    return StateSummary(
        state.store.current_revision,
        max(0, state.store.compact_revision),
        {lease.lease_id: (lease.ttl, sorted(lease.keys)) for lease in lessor},
        {lease.lease_id: lease.remaining_ttl for lease in lessor},
        state.alarms.is_raised(NOSPACE),
        auth.is_enabled,
        auth.revision,
        state.applier.guarded,
    )


class StateSummaries:
    """Those of one cluster."""

    def __init__(self) -> None:
        self.are_checkpoints_stored = False  # by all members, always; otherwise a restart may forget them
        self._by_index: dict[int, StateSummary] = {}
        self._reads: list[tuple[int, int, Response]] = []  # member, revision, all keys

    def read_keys(self, member: int, state: StateMachine, revision: int = 0) -> None:
        request = Range(ALL_KEYS, ALL_KEYS, revision)
        answer = state.store.range(to_proposal(request)[1])
        self._reads.append((member, revision or answer.revision, read_answer(request, answer)))

    def check_keys(self, model: Model) -> list[str]:
        """Return the faults of those reads, after the run."""
        return [
            f"{member} had {found} at revision {revision}"
            for member, revision, found in self._reads
            if revision > model.revision or found != ("found", read_items(model.history[revision], ALL_KEYS, ALL_KEYS))
        ]

    def check(self, member: int, index: int, summary: StateSummary) -> None:
        if not self.are_checkpoints_stored:
            summary = summary._replace(checkpoints={})
        known = self._by_index.setdefault(index, summary)
        if known != summary:
            raise InvariantError(f"{member} has {summary} at index {index}, others {known}")
