"""What must be on disk, and when. A power cut finds a missing sync only by luck; these rules find it without one.

Rules
  * A vote, a request for votes and an acknowledgement leave only when the disk has what they say.
  * Raft's stable log and the applied entries are on disk.
  * A restart could begin at any moment: the WAL's newest snapshot has its file, its store and its segments.
  * A removed member is told only when a restart would still know of the removal.
  * A restart finds the term, the vote and the entries that were synced.
"""

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_APP_RESP, MSG_VOTE, MSG_VOTE_RESP
from sim.checks.durable_log import DurableLog
from sim.checks.rules.member import ObservedMember
from sim.faults.cues import Rare
from sim.world.network import describe


class DurabilityRules:
    """See the top of the file."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._durable = member.durable
        self._removals: dict[int, int] = {}  # index by removed member, until the commit is on disk

    def check_start(self, earlier: DurableLog) -> None:
        """`earlier`: the log of the last process on this disk."""
        member, raft = self._member, self._member.raft
        if raft.term < earlier.term or (raft.term == earlier.term and earlier.vote not in (0, raft.vote)):
            member.fail(f"starts with vote {raft.vote}, but had synced term {earlier.term} and vote {earlier.vote}")
        start, index = member.server.recovered.snapshot, earlier.find_safe_index()
        is_replaced = index <= start.index or earlier.terms.get(start.index, start.term) != start.term
        if not is_replaced and raft.log.term_or_zero(index) != earlier.terms[index]:
            member.fail(f"starts without entry {index} of term {earlier.terms[index]}, which it had synced")
        if raft.log.committed < max(earlier.commit, member.server.backend.consistent_index):
            member.fail(f"starts with commit index {raft.log.committed}, behind its WAL or its store")

    def check_sent(self, message: Message) -> None:
        durable = self._durable
        if message.type == MSG_VOTE:
            is_durable = durable.has_voted(message.term, message.from_)
        elif message.type == MSG_VOTE_RESP and not message.reject:
            is_durable = durable.has_voted(message.term, message.to)
        elif message.type == MSG_APP_RESP and not message.reject and message.index:
            term = self._member.context.history.logs.find_term(message.term, message.index)
            is_held = durable.term == message.term and durable.has_held(message.index, term)
            # A later leader may replace entries before their write. That is as if it had come just after it.
            is_durable = is_held or durable.term > message.term
        else:
            return
        if not is_durable:
            self._member.fail(f"sends what its disk does not have: {describe(message)}")

    def check_turn(self) -> None:
        member, durable, log = self._member, self._durable, self._member.raft.log
        stable = log.unstable.offset - 1
        if log.unstable.snapshot is None and durable.terms.get(stable) != log.term(stable):
            member.fail(f"takes entry {stable} of term {log.term(stable)} for stable, and its disk does not have it")
        self.check_files()
        if self._removals:
            self._check_removals()

    def check_files(self) -> None:
        member, durable, disk, backend = self._member, self._durable, self._member.disk, self._member.server.backend
        if not durable.has_held(backend.consistent_index, backend.term):
            member.fail(f"has applied {backend.consistent_index} of term {backend.term}, which its WAL does not have")
        start = durable.snapshot_index
        has_store = start <= backend.committed_index or start in disk.received
        if start and not (has_store and start in disk.snapshots) or disk.segments[0].name.first_index > start:
            member.fail(f"could not restart from snapshot {start}: its store is at {backend.committed_index}")

    def note_removal(self, removed: int, index: int) -> None:
        self._removals[removed] = index
        self._check_removals()
        if removed in self._removals:
            self._member.give(Rare.UNSYNCED_REMOVAL)

    def _check_removals(self) -> None:
        server = self._member.server
        known = max(self._find_provable_commit(), server.backend.committed_index)
        self._removals = {removed: index for removed, index in self._removals.items() if index > known}
        for removed, index in self._removals.items():
            if server.peers.is_removed(removed):
                self._member.fail(f"would tell {removed} of its removal at {index}, but a restart knows only {known}")

    def _find_provable_commit(self) -> int:
        """Return the commit index that a restart would derive: all changes on disk but the last are committed."""
        durable, log = self._durable, self._member.raft.log
        changes = self._member.list_changes(durable.commit)
        on_disk = [index for index in changes if durable.terms.get(index) == log.term(index)]
        return on_disk[-2] if len(on_disk) >= 2 else durable.commit
