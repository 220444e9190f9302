"""The rules by which a stopped member puts a peer's snapshot under its own log. The simulator runs them, too.

Why this is safe. Raft relies on a member's log, term and vote, never on its store. The member sends no Raft message
during the repair, so its peers see a slow restart, provided that it forgets none of the three:

  * The snapshot is applied state, so its last entry X is committed. That holds for any donor, with or without a leader.
  * If the log has X, all later entries stay. The member may have acknowledged them, also the uncommitted ones.
  * If the log ends before X, or has an uncommitted entry of another term there, it continues after X. Each dropped
    entry is in the snapshot, or conflicts with a committed one and can never commit. The WAL's reader does both.
  * The term rises to that of the donor, read after it took the snapshot. X's own term is not enough: a later leader may
    have committed X. A leader in between lacks X, and would take our commit index for an acknowledgement of its log.
  * The vote stays, unless the term rises: the member has not voted in that term.
  * The commit index never falls. If X is below it, the entries after X are replayed, so the log must have them.

The argument assumes that the log was not rolled back and that the donor has not diverged (datadir/peers.py).
"""

from collections.abc import Callable, Sequence

from etcdkit.base.invariant import LogRefused
from etcdkit.pb.raft_values import HardState, Snapshot
from etcdkit.storage.wal import Wal, WalContents, WalSnapshot


class Unusable(Exception):
    """A peer cannot be the donor now. `str()` says why."""


def check_fits(
    *, index: int, term: int, recorded: Sequence[WalSnapshot], read: Callable[[WalSnapshot], WalContents]
) -> None:
    """Raise Unusable unless the log can continue from a snapshot that ends with this entry.

    `recorded` are the snapshots that the log mentions, and `read` returns the log after one of them.
    """
    too_old = Unusable(f"it has applied index {index}, and this member's log begins later")
    start = max((each for each in recorded if each.index <= index), key=lambda each: each.index, default=None)
    if start is None:
        raise too_old
    try:
        log = read(start)
    except LogRefused:  # purged segments, or the gap before a snapshot from a leader
        raise too_old from None
    common = min(index, log.hard_state.commit)
    own_term = log.entries[common - start.index - 1].term if common > start.index else start.term
    if own_term > term or (common == index and own_term != term):
        raise Unusable(
            f"it has another history: its entry {index} has term {term}, "
            f"and this member has committed entry {common} with term {own_term}"
        )


def check_listed(snapshot: Snapshot, member_id: int) -> None:
    if member_id not in (*snapshot.conf_state.voters, *snapshot.conf_state.learners):
        raise Unusable("its snapshot does not list this member")


def merge_hard_state(own: HardState, snapshot: Snapshot, donor_term: int) -> HardState:
    commit = max(own.commit, snapshot.index)
    if donor_term > own.term:
        return HardState(donor_term, 0, commit)
    return HardState(own.term, own.vote, commit)


def record_snapshot(wal: Wal, own: HardState, snapshot: Snapshot, donor_term: int) -> None:
    """Make the snapshot a durable part of the log. Its database and its `.snap` file must be on disk already."""
    wal.persist(wal.encode_snapshot(WalSnapshot(snapshot.index, snapshot.term, snapshot.conf_state)))
    batch = wal.encode([], merge_hard_state(own, snapshot, donor_term))
    batch.must_sync = True  # also if only the commit index is new: the store is replaced next
    wal.persist(batch)
