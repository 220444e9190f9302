"""Applies entries of a log with the member's own applier, but without a member.

The database and the v2 store are replayed apart, because damage may end one of them earlier than the other. Changes of
members belong to the v2 store: they count in its index, which v2 requests compare and which names in-order keys.
"""

from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdkit.base.errors import LeaseNotFound, TooManyLearners
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState, Entry, Snapshot
from etcdkit.server.bootstrap.recover import prepare_backend
from etcdkit.server.repair.findings import FurtherLearner
from etcdkit.state.alarm import AlarmStore
from etcdkit.state.apply.applier import Applier, Result
from etcdkit.state.lease.lessor import Lessor, minimum_ttl_seconds
from etcdkit.state.members import ClusterMembership
from etcdkit.state.members.membership import PastLearners
from etcdkit.state.mvcc import txn_plan
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal, decode_entry_data
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import has_user_content
from etcdkit.storage.backend.backend import Backend

# Entries, and their bytes, between two commits: what was not committed yet is in memory.
COMMIT_ENTRIES: Final = 5000
COMMIT_BYTES: Final = 8 << 20
ELECTION_SECONDS: Final = 1.0
_LAST_INDEX: Final = (1 << 63) - 1


def find_v3_request(entry: Entry) -> Proposal | None:
    """Return the request of an entry if it is for the database. Raise InvariantError if it cannot be read."""
    if entry.type != ENTRY_NORMAL or not entry.data:
        return None
    proposal = decode_entry_data(entry.data)
    return None if proposal.kind == kinds.V2 or proposal.kind in kinds.MEMBERSHIP_KINDS else proposal


def changes_database(entry: Entry) -> bool:
    """Return whether an entry may change the database."""
    try:
        return find_v3_request(entry) is not None
    except InvariantError:
        return True


def walk_txn(txn: rpc_pb2.TxnRequest) -> list[txn_plan.TxnPlan]:
    """Return a transaction and all that are nested in it, as the applier reads them.

    In entries of 1.0.0, a nested operation may repeat its request. The last one counts, but protobuf would merge them.
    """
    levels: list[txn_plan.TxnPlan] = []
    run_steps(txn_plan.walk_steps(txn_plan.read_request(txn), levels.append))
    return levels


def puts_of(proposal: Proposal) -> list[rpc_pb2.PutRequest]:
    """Return the puts of a request; of a transaction those of both branches."""
    if proposal.kind != kinds.TXN:
        return [proposal.request] if proposal.kind == kinds.PUT else []
    operations = (op for level in walk_txn(proposal.request) for op in (*level.success, *level.failure))
    return [op.request for op in operations if op.kind == txn_plan.PUT]


class _OfflineMembership(ClusterMembership):
    """A membership that does not depend on the version of this program."""

    def _check_local_version(self) -> None:
        """No member starts here, so the cluster may have any version."""


class OfflineApplier:
    """The state of a member on a database, as after its start."""

    def __init__(self, backend: Backend, v2store: V2Store | None = None) -> None:
        v2store = v2store or V2Store()
        prepare_backend(backend)
        self.backend = backend
        self._uncommitted_bytes = 0
        self.lessor = Lessor(backend, ttl_seconds_min=minimum_ttl_seconds(ELECTION_SECONDS))
        self.store = Store(backend, self.lessor)
        self.store.restore()
        self.lessor.bind(self.store)
        self.membership = _OfflineMembership(v2store, backend)
        self.membership.recover()
        self.applier = Applier(
            store=self.store,
            lessor=self.lessor,
            alarms=AlarmStore(backend),
            membership=self.membership,
            v2store=v2store,
            backend=backend,
        )

    def apply(self, entry: Entry) -> Result | None:
        """Apply one entry, and return the answer to its request. Raise InvariantError where a member would end."""
        if entry.type != ENTRY_NORMAL:
            return self.applier.apply_conf_change(entry, lambda change: ConfState()).error
        while (outcome := self.applier.apply_entry(entry)) is None:
            continue  # it runs in slices
        self._uncommitted_bytes += len(entry.data)
        if entry.index % COMMIT_ENTRIES == 0 or self._uncommitted_bytes > COMMIT_BYTES:
            self._uncommitted_bytes = 0
            self.backend.flush()
        return outcome[1]

    def apply_v3(self, entry: Entry) -> Result | None:
        """Do the same, but only count an entry that is not for the database."""
        return self.apply(entry if changes_database(entry) else Entry(entry.term, entry.index))

    def depends_on_keys(self, entry: Entry) -> bool:
        """Return whether what an entry writes, or whether it is refused, depends on the keys that exist."""
        proposal = find_v3_request(entry)
        if proposal is None:
            return False
        if proposal.kind in (kinds.LEASE_REVOKE, kinds.COMPACTION):
            return True
        if proposal.kind == kinds.TXN and _reads_keys(proposal.request):
            return True
        is_checked = self.applier.auth.is_enabled  # a user of a lease needs permission for all its keys
        return any(put.ignore_value or put.ignore_lease or (put.lease and is_checked) for put in puts_of(proposal))

    def apply_after_gap(self, entry: Entry) -> bool:
        """Apply an entry although earlier ones are lost. Return whether it is a put that had to drop its lease."""
        try:
            answer, proposal = self.apply_v3(entry), find_v3_request(entry)
        except InvariantError:
            return False
        if proposal is None or proposal.kind != kinds.PUT or not isinstance(answer, LeaseNotFound):
            return False
        self.store.put(proposal.request.key, proposal.request.value)
        self.backend.end_batch()
        return True


def _reads_keys(txn: rpc_pb2.TxnRequest) -> bool:
    """A range at a revision that does not exist fails the whole transaction."""
    return any(
        level.compares or any(op.kind == txn_plan.RANGE and op.request.revision for op in level.success + level.failure)
        for level in walk_txn(txn)
    )


@dataclass(frozen=True, slots=True)
class V2State:
    """A v2 store, and the entry up to which it is exact."""

    store: V2Store
    index: int
    voter_ids: set[int]
    # Entries that add a learner too many, unless the member ran with a higher --max-learners. They did not count.
    refused_learners: list[int]


def replay_v2(
    snapshot: Snapshot,
    entries: Iterable[Entry],
    scratch: Path,
    *,
    past_learners: PastLearners | None = None,
    past_gaps: bool = False,
) -> V2State:
    """Return the v2 store after the entries that follow `snapshot`; without `past_gaps` it ends at the first gap.

    An empty database is made in `scratch`.
    """
    v2store = V2Store()
    if not snapshot.is_empty():
        v2store.recovery(snapshot.data)
    index = snapshot.index
    refused_learners: list[int] = []
    with closing(Backend.open(scratch)) as backend:
        backend.end_entry(_LAST_INDEX, 0)  # so the applier skips the requests for the database
        replay = OfflineApplier(backend, v2store)
        replay.membership.past_learners = past_learners or {}
        for entry in entries:
            is_next = entry.index == index + 1
            if not is_next and not past_gaps:
                break
            try:
                if isinstance(replay.apply(entry), TooManyLearners):
                    refused_learners.append(entry.index)
            except InvariantError:
                continue
            index += is_next
    voter_ids = {member.id for member in replay.membership.get_members() if not member.is_learner}
    return V2State(v2store, index, voter_ids, refused_learners)


def find_learner_doubt(v2: V2State, known_index: int) -> FurtherLearner | None:
    """Return why the v2 keys may be wrong, if the accepted members are known only up to the entry at `known_index`."""
    doubtful = [index for index in v2.refused_learners if index > known_index]
    if not doubtful or not has_user_content(v2.store):
        return None
    return FurtherLearner(doubtful[0])
