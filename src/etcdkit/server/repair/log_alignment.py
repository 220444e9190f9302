"""Finds out which entries of the log made which revisions of the database: neither of them says so.

    entries     put a    (lost)    txn    put b
    revisions     7         8       9      10        as many revisions as entries: each of them made one

An anchor is a put whose key and value occur once in the log and once in the database. Its offset is the number of
entries up to it that may write, less its revision. An entry makes one revision at most. So if two anchors have the same
offset, no entry between them was refused, and each lost one was a write of the v3 API.

An anchor can be false: its request may be a refused repeat of one in a part of the log that is gone. So:

    a span of entries made a span of revisions    if two anchors on each side have the same offset
    the log's last entries made the last records  from an anchor on, if it and all later ones have the offset of the end

Even that is no proof, so `trust` and `lost_records` weigh it against the checksums.
"""

from bisect import bisect_left, bisect_right
from typing import Final, NamedTuple

from etcdkit.base.invariant import InvariantError
from etcdkit.server.repair.database_state import DatabaseState, PutRecord, digest_of
from etcdkit.server.repair.log_remains import LogRemains
from etcdkit.server.repair.log_replay import find_v3_request, puts_of, walk_txn
from etcdkit.state.mvcc import txn_plan
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal

_WITNESSES: Final = 2
_AMBIGUOUS: Final = -1


class Anchor(NamedTuple):
    """The revision of the database after the entry at a raft index."""

    raft_index: int
    revision: int


def may_write(proposal: Proposal | None) -> bool:
    """Return whether a request can make a revision."""
    if proposal is None:
        return False
    if proposal.kind != kinds.TXN:
        return proposal.kind in (kinds.PUT, kinds.DELETE_RANGE, kinds.LEASE_REVOKE)
    operations = (op for level in walk_txn(proposal.request) for op in (*level.success, *level.failure))
    return any(op.kind in (txn_plan.PUT, txn_plan.DELETE_RANGE) for op in operations)


class LogAlignment:
    """The anchors of a log in one state of a database, and what follows from them."""

    def __init__(self, log: LogRemains, state: DatabaseState, *, is_from_nothing: bool) -> None:
        """`is_from_nothing`: the database was empty before the entry with index 1."""
        self._idle: list[int] = []  # indexes of entries that cannot make a revision, ascending
        self._index_of: dict[bytes, int] = {}  # by the digest of a put
        # The tail: the entries that lead to the state, back to the first one that is lost.
        self._tail_after = 0
        self._kept_values: dict[bytes, int] = {}  # key -> index of its last put that does not carry the value
        self._read_log(log, state.index)
        start, end = Anchor(0, 1), Anchor(state.index, max(1, state.revision))
        # The tail cannot have made this revision, or an earlier one.
        floor = self._count_writers(self._tail_after) - self._offset(end)
        self._anchors, unmatched = self._match(state, floor) if self._index_of else ([], [])

        # The log has the request of each record. More revisions than entries that may write show a restore, even if
        # the log has no sign of it.
        has_tail = self._tail_after < state.index
        is_tail_all = has_tail and not self._tail_after and is_from_nothing and not log.faults
        self.is_complete = is_tail_all and floor <= start.revision
        # The records after this revision were made by entries of the tail.
        self.compared_after = state.revision
        if has_tail and self._index_of:
            self.compared_after = start.revision if self.is_complete else self._find_compared_after(end)
        # Those of them that no put fits.
        self.unlogged = frozenset(
            record
            for record in unmatched
            if self.compared_after < record.revision <= state.revision
            and self._kept_values.get(record.key, 0) <= self._tail_after
        )
        # The records with zeros that a put fits.
        self.logged_zeros = frozenset(record for record in state.zeroed if record.digest in self._index_of)
        self._index_of.clear()  # It has an item for each put, and a rescue keeps several alignments.

        # The ends are certain, and need no second witness.
        if is_from_nothing:
            self._anchors[:0] = [start] * _WITNESSES
        if state.index and all(gap.before is not None for gap in state.key_gaps):
            self._anchors += [end] * _WITNESSES

    def are_v3_writes(self, first: int, last: int) -> bool:
        """Return whether each of the lost entries `first` to `last` made a revision."""
        left = bisect_left(self._anchors, first, key=lambda anchor: anchor.raft_index)
        right = bisect_left(self._anchors, last, key=lambda anchor: anchor.raft_index)
        return self._find_span(left, right) is not None

    def find_entries(self, first_revision: int, last_revision: int) -> tuple[Anchor, Anchor] | None:
        """Return anchors around these revisions between which each entry that may write made one revision."""
        left = bisect_left(self._anchors, first_revision, key=lambda anchor: anchor.revision)
        right = bisect_left(self._anchors, last_revision, key=lambda anchor: anchor.revision)
        return self._find_span(left, right)

    def _find_span(self, left: int, right: int) -> tuple[Anchor, Anchor] | None:
        """Return the anchors before the position `left` and at `right`, if they and their witnesses agree."""
        if left < _WITNESSES or right + _WITNESSES > len(self._anchors):
            return None
        offsets = set(map(self._offset, self._anchors[left - _WITNESSES : right + _WITNESSES]))
        return (self._anchors[left - 1], self._anchors[right]) if len(offsets) == 1 else None

    def _find_compared_after(self, end: Anchor) -> int:
        offset = self._offset(end)
        tail = [anchor for anchor in self._anchors if anchor.raft_index > self._tail_after]
        last_misfit = max((anchor.revision for anchor in tail if self._offset(anchor) != offset), default=0)
        return min((anchor.revision - 1 for anchor in tail if anchor.revision > last_misfit), default=end.revision)

    def _offset(self, anchor: Anchor) -> int:
        return self._count_writers(anchor.raft_index) - anchor.revision

    def _count_writers(self, index: int) -> int:
        """Return how many entries up to an index may write. Lost ones count."""
        return index - bisect_right(self._idle, index)

    def _read_log(self, log: LogRemains, last_index: int) -> None:
        """Note the puts up to an index; all of them if it is 0, which means lost."""
        previous = 0
        for entry in log.verified_after(0):
            if last_index and entry.index > last_index:
                break
            try:
                self._add(entry.index, find_v3_request(entry))
            except InvariantError:
                continue  # as if it were lost
            if entry.index != previous + 1:
                self._tail_after = entry.index - 1
            previous = entry.index
        # Lost records at the end of the log may have replaced its last entries.
        may_be_replaced = last_index > log.settled and (log.is_end_damaged or log.is_end_abrupt)
        if previous != last_index or may_be_replaced:
            self._tail_after = last_index

    def _add(self, index: int, proposal: Proposal | None) -> None:
        if proposal is None or not may_write(proposal):
            self._idle.append(index)
            return
        puts = puts_of(proposal)
        for digest in {digest_of(put.key, put.value) for put in puts}:
            self._index_of[digest] = _AMBIGUOUS if digest in self._index_of else index
        self._kept_values.update((put.key, index) for put in puts if put.ignore_value)

    def _match(self, state: DatabaseState, floor: int) -> tuple[list[Anchor], list[PutRecord]]:
        """Return the anchors in the order of the log, and the records after the revision `floor` that no put fits."""
        revision_of: dict[bytes, int] = {}
        unmatched: list[PutRecord] = []

        def take(record: PutRecord) -> None:
            index = self._index_of.get(record.digest)
            if index is None:
                if record.revision > floor:
                    unmatched.append(record)
            elif index != _AMBIGUOUS and revision_of.setdefault(record.digest, record.revision) != record.revision:
                revision_of[record.digest] = _AMBIGUOUS

        state.read_records(take)
        anchors = {Anchor(self._index_of[each], found) for each, found in revision_of.items() if found != _AMBIGUOUS}
        return sorted(anchors), unmatched
