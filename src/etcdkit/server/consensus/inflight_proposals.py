"""Proposals that raft has accepted and this member has not applied. Decides which are lost, and so safe to retry.

Why a retried request is applied at most once:

  1. A proposal is bound to the proposer's term T. A leader appends its own in T. A follower sends MsgProp with term T,
     and a receiver in a later term drops it. So the entry can enter a log only with term T, and only once: the
     transport never repeats a message.
  2. Terms never fall along the committed log. So once this member has applied an entry of a term after T, it has
     passed every entry of term T that will ever be committed.
  3. If the request was not among them, it is lost. The retry is bound to the new term, and the same holds for it.

A new leader alone proves nothing: it may still commit the entry. No clock is used, and the log's format is upstream's.

    a snapshot is installed     it may contain the request: forget all, and let them time out
    the transport never sent it no log has it: retry at the next tick, also within T
    a connection broke          it may have arrived: no retry within T
    the client is gone          no retry; the same after the request's timeout
    a lock's clean-up, alarms   no retry: no client waits for them, and a late one can undo what a client did since
    auto-compaction, own URLs   retried: they mean the same at any later time
    v2 requests                 as all others
    a leader's own decisions    no retry (lease expiry, checkpoints, versions): the next leader decides anew
    membership changes          no retry: their quorum check counted a leader that may be dead now

Upstream's raft panics if it must forward a MsgProp that has a term. It never has to forward ours. The receiver has led
T, and a node learns of a leader only from that leader's messages, so in T it either leads or knows no leader, also
after a restart or a step-down. Without a leader it drops the message, or keeps it until a later term, and drops it then
(raft.Step and stepFollower of 3.5 to 3.7).
"""

from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal

# Far more than is in flight in a healthy cluster. Proposals beyond it are not kept, and time out if they are lost.
INFLIGHT_BYTES_MAX: Final = 64 << 20
LEADER_DECISIONS: Final = frozenset({kinds.LEASE_CHECKPOINT, kinds.CLUSTER_VERSION_SET, kinds.DOWNGRADE_INFO_SET})


def retry_id(entry: Entry) -> int:
    """Return the request id of an entry that may be retried; 0 for any other."""
    proposal = entry.request
    if isinstance(proposal, Proposal) and proposal.kind not in LEADER_DECISIONS:
        return proposal.request_id
    return 0


class InflightProposals:
    """See the top of the file."""

    def __init__(self) -> None:
        self._entries: dict[int, Entry] = {}  # by request id, in the order of their proposal
        self._term = 0  # Invariant: all entries are bound to it.
        self._size_bytes = 0
        self._unsent: list[Entry] = []  # since the last tick
        self._due: list[Entry] = []  # unsent before the last tick

    def is_before(self, term: int) -> bool:
        """Return whether there are proposals of an earlier term."""
        return self._term < term and bool(self._entries)

    def may_have_lost(self, term: int) -> bool:
        """Return whether `take_lost` can find anything while raft is in `term`."""
        return self.is_before(term) or bool(self._due)

    def __contains__(self, request_id: int) -> bool:
        return request_id in self._entries

    def add(self, entries: list[Entry], term: int) -> None:
        """Raft has accepted these entries in `term`."""
        if self.is_before(term):
            raise InvariantError(f"proposals of term {term} overtake those of term {self._term}")
        self._term = term
        for entry in entries:
            request_id = retry_id(entry)
            if request_id and self._size_bytes < INFLIGHT_BYTES_MAX:
                self._entries[request_id] = entry
                self._size_bytes += len(entry.data)

    def forget(self, request_id: int) -> None:
        """A request was applied, or has timed out."""
        entry = self._entries.pop(request_id, None)
        if entry is not None:
            self._size_bytes -= len(entry.data)

    def on_snapshot(self) -> None:
        """A snapshot replaces entries that this member has not seen."""
        self._entries.clear()
        self._size_bytes = 0

    def on_unsent(self, entries: list[Entry]) -> None:
        """No byte of the message with these entries has left this member."""
        self._unsent += [entry for entry in entries if self._has(entry)]

    def tick(self) -> None:
        """Let unsent proposals be retried. To do that at once would spin while the leader is unreachable."""
        self._due = [entry for entry in self._due + self._unsent if self._has(entry)]
        self._unsent = []

    def take_lost(self, applied_term: int) -> list[Entry]:
        """Remove the proposals that can never be committed, and return new entries for them, in their order."""
        if self.is_before(applied_term):
            lost = list(self._entries.values())
        elif self._due and applied_term == self._term:
            lost = sorted([entry for entry in self._due if self._has(entry)], key=retry_id)
        else:
            return []
        self._due = []
        for entry in lost:
            self.forget(retry_id(entry))
        # Raft numbers an entry in place, and a write of the old one may still be queued.
        return [Entry(0, 0, entry.type, entry.data, entry.request) for entry in lost]

    def _has(self, entry: Entry) -> bool:
        """Compare the objects: a late report about one attempt says nothing about the next."""
        return self._entries.get(retry_id(entry)) is entry
