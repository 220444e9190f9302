"""Bugs that are known to be bugs, each planted into the running code: what the simulator must find.

Each stands for a class of faults that consensus systems have had. A bug is a `Faults` for the simulated drivers, or a
wrong function in the place of a right one for as long as the context lasts.
"""

from collections.abc import Callable
from typing import Any

from etcdkit.pb.raft_values import Entry, HardState, Message
from etcdkit.raft import proposals, reads, step
from etcdkit.raft.constants import FOLLOWER, MSG_APP, MSG_HEARTBEAT, MSG_READ_INDEX_RESP
from etcdkit.raft.log import RaftLog
from etcdkit.raft.quorum import VOTE_WON
from etcdkit.raft.raft import Raft
from etcdkit.raft.tracker import Tracker
from etcdkit.server.bootstrap import hard_state
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.consensus.write_queue import WriteQueue
from etcdkit.server.requests.read_index import ReadQueue
from etcdkit.server.requests.reads import Reads
from etcdkit.server.snapshot.create import SnapshotCreator
from etcdkit.state.mvcc.index import Index
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.state.mvcc.store import Store
from etcdkit.state.v2store import V2Store
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.wal.encoder import Encoder
from etcdkit.storage.wal.segment import Segment
from sim.faults.cues import Rare
from sim.faults.planted import Faults
from sim.world import process
from sim.world.backend import VirtualBackend
from tests.sim import scripts
from tests.sim.failover_bugs import FAILOVER_BUGS
from tests.sim.planting import Bug, Patch, changes_leaders, changes_members, has_ambush
from tests.sim.progress_bugs import PROGRESS_BUGS
from tests.sim.repair_bugs import REPAIR_BUGS
from tests.sim.server_bugs import SERVER_BUGS
from tests.sim.store_bugs import STORE_BUGS

# -- raft


def count_votes_twice(self: Tracker) -> tuple[int, int, int]:
    granted, rejected, result = right_tally(self)
    return granted, rejected, VOTE_WON if 2 * granted > len(self.membership.voters()) // 2 else result


right_tally = Tracker.tally_votes


def compare_only_length(self: RaftLog, *, index: int, term: int) -> bool:
    return index >= self.last_index


def commit_any_term(self: RaftLog, *, index: int, term: int) -> bool:
    """Figure 8 of the paper: an old term's entry on a majority is not committed by that."""
    if index <= self.committed:
        return False
    self.commit_to(index)
    return True


def confirm_at_once(raft: Raft, message: Message) -> None:
    reads._answer(raft, message, raft.log.committed)


def confirm_with(is_enough: Callable[[Raft, int], bool]) -> Patch:
    """The leader answers at once if `is_enough` holds for the member that asks."""

    def confirm(raft: Raft, message: Message) -> None:
        (confirm_at_once if is_enough(raft, message.from_) else right_confirm_read)(raft, message)

    return Patch(reads, "_confirm", confirm)


right_confirm_read = reads._confirm


def ignore_older_term(raft: Raft, message: Message) -> bool:
    """A follower follows an old leader, so it asks that one and believes it.

    To take its responses is not enough for a stale read: a follower that knows its term never asks an old leader.
    """
    if message.term < raft.term and raft.role == FOLLOWER:
        if message.type == MSG_READ_INDEX_RESP:
            return True
        if message.type in (MSG_HEARTBEAT, MSG_APP):  # an answer would tell it the new term
            raft.leader_id = message.from_
            return False
    return right_settle_term(raft, message)


right_settle_term = step._settle_term


def append_unchecked(self: RaftLog, *, index: int, term: int, entries: list[Entry], committed: int) -> int | None:
    """Whatever stands before: only a gap is refused."""
    if index > self.last_index:
        return None
    right_term = self.term_or_zero(index)
    return right_append(self, index=index, term=right_term, entries=entries, committed=committed)


right_append = RaftLog.maybe_append


# -- the member


def promise_at_once(self: RaftNode) -> Any:
    """Promises leave with the messages, before what they promise is on disk."""
    effects = right_take(self)
    if effects is not None and effects.write is not None:
        own = [response for response in effects.write.responses if response.to == self.id]
        effects.messages = effects.messages + [r for r in effects.write.responses if r.to != self.id]
        effects.write.responses = own
    return effects


right_take = RaftNode.take_effects


def reuse_context(self: Reads) -> bytes | None:
    """All rounds of a member under one name: an answer to an old one confirms a new one."""
    if not self._queue.wants_round:
        return None
    now = self._loop.time()
    self._queue.start_round(b"reads", now, now + self._timeout_seconds)
    return b"reads"


def confirm_for_now(self: ReadQueue, context: bytes, index: int) -> list:
    """As if everything that was committed were applied."""
    return right_confirm(self, context, 0)


right_confirm = ReadQueue.confirm


def tell_unsynced(self: WriteQueue) -> None:
    """A member alone tells what it applied while the disk was still at it."""
    self._unsynced = None
    self._backend.is_wal_unsynced = False


class Eager:
    """A member that takes what raft has committed for applied, as far as some log of its own reaches."""

    def __init__(self, member: RaftNode) -> None:
        self.applied_index = min(member.committed_index, member.last_index)
        self.has_snapshot_pending = member.has_snapshot_pending


def note_what_waits(self: SnapshotCreator) -> None:
    """The log notes entries as committed which still wait to replace those that it holds."""
    member = self._raft
    self._raft = Eager(member)  # type: ignore[assignment]
    try:
        right_poll(self)
    finally:
        self._raft = member


right_poll = SnapshotCreator.poll


def note_older_commit(self: Encoder, entries: list[Entry], hard_state: HardState | None) -> Any:
    """A hard state that waited for the disk is written as it was, behind a newer commit."""
    known = self.hard_state
    if hard_state is not None and 0 < hard_state.commit < known.commit:
        self.hard_state = HardState(known.term, known.vote, hard_state.commit)
    return right_encode(self, entries, hard_state)


right_encode = Encoder.encode


def refuse_any_hole(self: Segment, position: int, behind: int) -> bool:
    """Whatever stands behind a hole proves damage, even the rest of the write that the power interrupted."""
    return any(self.data[behind:])


# -- the state machine


def ignore_open_write(keyspace: Keyspace, *arguments: Any) -> None:
    """A read of the current revision takes the newest records, also those of a write in progress."""

    class Leaking(Index):
        def bound_of(self, revision: int) -> bytes | None:
            return None if revision >= keyspace.current_revision else super().bound_of(revision)

    right_keyspace(keyspace, *arguments)
    keyspace.index = Leaking()


right_keyspace = Keyspace.__init__


def forget_an_event(self: Store, start_revision: int, end_revision: int, *limits: int) -> Any:
    changes, next_revision = right_changes(self, start_revision, end_revision, *limits)
    return changes[:-1], next_revision


right_changes = Store.changes_between


def end_entry_apart(self: VirtualBackend, index: int, term: int) -> None:
    """The consistent index gets to the disk before the effects that it counts (etcd issue 13766)."""
    right_end(self, index, term)
    self.database.tables[buckets.META].pop(meta.CONSISTENT_INDEX)
    journal = self.database._journal
    journal[:] = [record for record in journal if record[1] != meta.CONSISTENT_INDEX]
    self.database.tables[buckets.META][meta.CONSISTENT_INDEX] = meta.encode_u64(index)
    self._boundary = self.database.mark


right_end = VirtualBackend.end_entry


def expire_by_own_clock(self: V2Store, cutoff_ns: int) -> Any:
    """Each member removes what has expired when it applies the entry, instead of when the leader wrote it."""
    return right_expire(self, self.now_ns)


right_expire = V2Store.delete_expired_keys


BUGS: dict[str, Bug] = {
    "a write counts as durable before it is synced": Bug(Faults(skips_sync=True)),
    "a promise leaves before what it promises is on disk": Bug(patch=Patch(RaftNode, "take_effects", promise_at_once)),
    "a candidate asks for votes before its term is on disk": Bug(
        patch=Patch(RaftNode, "_delay_vote_requests", lambda self, effects, write: None)
    ),
    "a restart forgets the vote": Bug(Faults(forgets_vote=True)),
    "a restart trusts a log that is not synced": Bug(
        Faults(trusts_unsynced_log=True), script=scripts.kill_in_a_write_then_power_cut
    ),
    "entries are applied twice after a restart": Bug(Faults(forgets_index=True)),
    "the consistent index is durable before its effects": Bug(
        patch=Patch(VirtualBackend, "end_entry", end_entry_apart)
    ),
    "a put is acknowledged before it is committed": Bug(Faults(acknowledges_early=True)),
    "a member alone tells before its disk holds it": Bug(
        patch=Patch(WriteQueue, "sync", tell_unsynced), needs=lambda settings: settings.members == 1
    ),
    "a commit is noted of entries that a waiting write replaces": Bug(
        patch=Patch(SnapshotCreator, "poll", note_what_waits), script=scripts.snapshot_while_a_replacing_write_waits
    ),
    "a hard state goes back behind a commit that was noted": Bug(
        patch=Patch(Encoder, "encode", note_older_commit), script=scripts.snapshot_while_an_older_hard_state_waits
    ),
    "a last write that lost its first sectors is refused": Bug(
        patch=Patch(Segment, "_has_later_write", refuse_any_hole), needs=lambda settings: settings.value_bytes > 1000
    ),
    "a start trusts a torn hard state": Bug(
        patch=Patch(process, "complete_hard_state", lambda wal, stored, entries, term: stored),
        needs=lambda settings: has_ambush(settings, Rare.SECOND_CHANGE_WRITE) and settings.think_seconds >= 1.0,
    ),
    "a start takes founding entries for a leader's": Bug(
        patch=Patch(hard_state, "FOUNDING_TERM", 0),
        needs=lambda settings: settings.late_founders,
        fault="of the founding entries",
    ),
    "two membership changes are in flight": Bug(
        patch=Patch(proposals, "_find_refusal", lambda raft, change: ""), needs=changes_members
    ),
    "a vote ignores the last term": Bug(
        patch=Patch(RaftLog, "is_up_to_date", compare_only_length), needs=changes_leaders
    ),
    "votes count twice": Bug(patch=Patch(Tracker, "tally_votes", count_votes_twice)),
    "an old term's entry commits by counting": Bug(
        patch=Patch(RaftLog, "maybe_commit", commit_any_term), needs=changes_leaders
    ),
    "a follower appends without the consistency check": Bug(
        patch=Patch(RaftLog, "maybe_append", append_unchecked), needs=changes_leaders
    ),
    "a read is answered without confirmation": Bug(patch=Patch(reads, "_confirm", confirm_at_once)),
    "a learner that asks confirms its read": Bug(
        patch=confirm_with(lambda raft, member: member in raft.tracker.membership.learners), needs=changes_members
    ),
    "a voter that asks confirms its read without a quorum": Bug(
        patch=confirm_with(lambda raft, member: member != raft.id and member in raft.tracker.membership.incoming)
    ),
    "a follower ignores the term of an old leader": Bug(patch=Patch(step, "_settle_term", ignore_older_term)),
    "a read does not wait for its index": Bug(patch=Patch(ReadQueue, "confirm", confirm_for_now)),
    "a context of reads is used again": Bug(patch=Patch(Reads, "close_read_round", reuse_context)),
    "keys of v2 clients expire by each member's own clock": Bug(
        patch=Patch(V2Store, "delete_expired_keys", expire_by_own_clock), needs=lambda settings: settings.v2_share
    ),
    "a read sees half of a write": Bug(patch=Patch(Keyspace, "__init__", ignore_open_write)),
    "an event is lost at catch-up": Bug(patch=Patch(Store, "changes_between", forget_an_event)),
    **SERVER_BUGS,
    **STORE_BUGS,
    **FAILOVER_BUGS,
    **REPAIR_BUGS,
    **PROGRESS_BUGS,
}
