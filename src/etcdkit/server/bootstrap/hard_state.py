"""Completes a hard state from the log's entries: a torn write can keep entries, and lose the hard state after them.

    one write     change 1 | change 2 | put | hard state: change 1 is committed
    torn          change 1 | change 2 | pu

A change of members takes effect when it is applied, so a member's voters follow from its commit index. Raft is safe
only if they lack at most one change of its log: the quorums of voters that differ by two changes need not overlap.

Rules
  * All changes of a log but the last are committed. A leader appends a change only after it has applied the one before.
  * The founding entries count as committed only together: a part of them would make a few founders the only voters.
    No leader appended them, so one of them proves nothing about those before it. A founder that starts late gets them
    in one append, so its log has all of them if one is committed.
  * The term is at least that of the last entry. Otherwise the new voters could elect this member for a term that has
    had a leader already.
  * The vote stays, unless the term rises. The member has not voted in that term: a vote is synced before it is sent.
  * The result is written to the log, because raft takes the hard state of its start for durable.

Upstream starts with the hard state as it is.
"""

from typing import Final

from etcdkit.pb.raft_values import HardState
from etcdkit.storage.wal import Wal
from etcdkit.storage.wal.stored_entries import StoredEntries

# No member leads this term.
FOUNDING_TERM: Final = 1


def complete_hard_state(wal: Wal, stored: HardState, entries: StoredEntries, snapshot_term: int) -> HardState:
    """Record the term and the commit index that the log proves, and return them. `entries` follow a snapshot."""
    term = max(stored.term, snapshot_term, entries.last_id().term)
    vote = stored.vote if term == stored.term else 0
    completed = HardState(term, vote, max(stored.commit, _find_proven_commit(stored.commit, entries)))
    if completed != stored:
        wal.persist(wal.encode([], completed))
    return completed


def _find_proven_commit(commit: int, entries: StoredEntries) -> int:
    changes = entries.conf_changes()
    if changes and changes[-1].term == FOUNDING_TERM:
        return changes[-1].index if commit else 0
    return changes[-2].index if len(changes) >= 2 else 0
