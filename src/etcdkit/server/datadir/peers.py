"""The peers' answers as facts, and what follows from them. It is pure; `embed.self_repair.survey` asks.

A witness is another voter that is neither the donor nor an unconfirmed copy. Up to four voters need one, and five need
two. A member that does not say whether it is a copy counts as a witness. One that sends no `Status`, like upstream,
cannot be a donor.

A member learns that it has lost log entries if the leader counts on entries that it lacks, or if it is empty and a peer
knows that its ID has run. So a rollback goes unnoticed if the leader has changed meanwhile. So does an emptied member
that no remaining store lists as started, as in a cluster's first seconds.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, NamedTuple

from etcdkit.state.members import Member

# It rises only if a known field changes its meaning.
STATUS_VERSION: Final = 1
UNCONFIRMED: Final = "its store is an unconfirmed copy; its log says how to accept that"


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalMember:
    """This member's IDs, and the members of its cluster, as far as its log or its flags show them."""

    cluster_id: int
    member_id: int
    members: Sequence[Member]

    @property
    def others(self) -> list[Member]:
        return [member for member in self.members if member.id != self.member_id]

    @property
    def is_alone(self) -> bool:
        return bool(self.members) and not self.others

    @property
    def is_learner(self) -> bool:
        return any(member.id == self.member_id and member.is_learner for member in self.members)


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """A peer's answer. Each new field needs a default, which stands for the previous release."""

    version: int = STATUS_VERSION
    cluster_id: int
    member_id: int
    last_index: int  # of its log; 0 if it is empty
    is_running: bool = False  # otherwise it waits, because it has lost entries
    is_leader: bool = False
    has_corrupt_alarm: bool = False
    applied_index: int = 0
    applied_term: int = 0
    revision: int = 0
    sending_to: int = 0  # the ID of the member that gets its snapshot now
    work_signs: int = 0  # changes while it verifies its store for that snapshot
    is_unconfirmed_copy: bool = False


class HistoryHash(NamedTuple):
    revisions: tuple[int, int]  # the compacted one and the last; hashes of other revisions cannot be compared
    value: int


@dataclass(slots=True, kw_only=True)
class PeerFacts:
    member: Member
    url: str = ""  # at which it has answered
    status: Status | None = None
    lacks_self_repair: bool = False  # it runs in this cluster, and has no status
    error: str = ""  # why it has no status, or why its snapshot is of no use to this member
    history: HistoryHash | None = None
    can_read: bool = False  # it has done a linearizable read

    @property
    def name(self) -> str:
        return self.member.name or ",".join(self.member.peer_urls)

    @property
    def is_running(self) -> bool:
        return self.status.is_running if self.status else self.lacks_self_repair

    @property
    def is_witness(self) -> bool:
        is_copy = self.status is not None and self.status.is_unconfirmed_copy
        return self.is_running and not self.member.is_learner and not is_copy

    @property
    def donor_obstacle(self) -> str:
        if self.error or self.status is None:
            return self.error or "it does not support self-repair"
        if not self.status.is_running or not self.status.applied_term:
            return "it has no state to give yet"
        if self.status.has_corrupt_alarm:
            return "the alarm CORRUPT is raised"
        if self.status.is_unconfirmed_copy:
            return UNCONFIRMED
        return "it is sending a snapshot already" if self.status.sending_to else ""


class StoreVerdict(Enum):
    CONFIRMED = auto()
    UNCONFIRMED = auto()
    DIFFERS = auto()


def find_agreements(history: HistoryHash | None, peers: Sequence[PeerFacts]) -> Mapping[int, bool]:
    """Return for each comparable witness whether it has this hash."""
    return {
        peer.member.id: peer.history == history
        for peer in peers
        if history and peer.history and peer.is_witness and peer.history.revisions == history.revisions
    }


def judge(local: LocalMember, origin_id: int, history: HistoryHash | None, peers: Sequence[PeerFacts]) -> StoreVerdict:
    """Judge a store that this member has, or would get, from `origin_id`. `peers` are all other members.

    Checksums prove that a store is as it was written, not that it is right. A store and its origin have one vote.
    Half of the voters must agree, so that a diverged minority confirms nothing.
    """
    voter_count = sum(not peer.member.is_learner for peer in peers) + (not local.is_learner)
    votes = {origin_id: True} if origin_id else {}
    votes.update(find_agreements(history, peers))
    equal = sum(votes.values())
    different = len(votes) - equal
    if equal > different:
        return StoreVerdict.CONFIRMED if equal >= 2 and 2 * equal >= voter_count else StoreVerdict.UNCONFIRMED
    # Nor does a minority bar the member's own history: the next repair would replace that by a copy of theirs.
    is_own_against_minority = origin_id == local.member_id and 2 * different < voter_count
    return StoreVerdict.DIFFERS if different and not is_own_against_minority else StoreVerdict.UNCONFIRMED


def are_quorum(peers: Sequence[PeerFacts]) -> bool:
    """Return whether the running ones are a quorum without this member."""
    voters = [peer for peer in peers if not peer.member.is_learner]
    return 2 * sum(peer.is_running for peer in voters) > len(voters) + 1


def find_awaited(local: LocalMember, peers: Sequence[PeerFacts]) -> str:
    """Return what a member that has lost log entries must wait for; nothing if it may take part in Raft again.

    It may have been one of the quorum that has a write. With its vote, a peer that lacks the write could become leader.
    So every other voter must answer, and have applied all that is committed:

      * Each voter shows that by a linearizable read. Reported commit indexes would not do: they fall at a crash.
      * The others cannot read if they are no quorum, as in a cluster of two. Then their logs must end at the same
        index. An empty one does not count, because its member cannot be elected.

    This narrows the risk, and does not end it: the member has also forgotten its vote, and entries that are not
    committed yet. Only a new ID is safe.
    """
    if not peers and not local.members:
        return "no member of --initial-cluster answers"
    voters = [peer for peer in peers if not peer.member.is_learner]
    for peer in voters:
        if peer.status is None and not peer.is_running:
            return f"no answer from {peer.name}, which may have the only copy of a write: {peer.error}"
    if are_quorum(voters):
        behind = [peer.name for peer in voters if peer.is_running and not peer.can_read]
        return f"not caught up with a leader yet: {', '.join(behind)}" if behind else ""
    statuses = [peer.status for peer in voters]  # None: it runs, and cannot tell its index
    last_indexes = [status and status.last_index for status in statuses if status is None or status.last_index]
    if len(last_indexes) > 1 and (None in last_indexes or len(set(last_indexes)) > 1):
        return "the members with intact logs are no quorum, and the logs may differ: recover from quorum loss"
    return ""
