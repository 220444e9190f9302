"""Finds out which entries of the log made which revisions of the database: neither of them says so.

    entries     put a    (lost)    txn    put b
    revisions     7         8       9      10        as many revisions as entries: each of them made one

An anchor is a put whose key and value occur once in the log and once in the database. An entry makes one revision at
most. So if there are as many revisions between two anchors as entries that may write, no such entry was refused, and
each lost one was a write of the v3 API.

The same put may also have been in a part of the log that is gone. So two anchors on each side must agree.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from typing import Final, NamedTuple

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.raft_values import Entry
from etcdkit.server.repair.database_state import DatabaseState, digest_of
from etcdkit.server.repair.log_replay import find_v3_request, puts_of, walk_txn
from etcdkit.state.mvcc import txn_plan
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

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
    """The anchors of a log in one state of a database."""

    def __init__(self, entries: Iterable[Entry], state: DatabaseState, *, is_from_nothing: bool) -> None:
        """`entries` are verified. `is_from_nothing`: the database was empty before the entry with index 1."""
        self._idle: list[int] = []  # indexes of entries that cannot make a revision, ascending
        self._index_of: dict[bytes, int] = {}  # by the digest of a put
        for entry in entries:
            if not state.index or entry.index <= state.index:
                self._add(entry)
        self._anchors = sorted(self._match(state))
        # The ends are certain, and need no second witness.
        if is_from_nothing:
            self._anchors[:0] = [Anchor(0, 1)] * _WITNESSES
        if state.index and all(gap.before is not None for gap in state.key_gaps):
            self._anchors += [Anchor(state.index, max(1, state.revision))] * _WITNESSES

    def has_put(self, digest: bytes) -> bool:
        return digest in self._index_of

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
        offsets = {
            anchor.raft_index - bisect_right(self._idle, anchor.raft_index) - anchor.revision
            for anchor in self._anchors[left - _WITNESSES : right + _WITNESSES]
        }
        return (self._anchors[left - 1], self._anchors[right]) if len(offsets) == 1 else None

    def _add(self, entry: Entry) -> None:
        try:
            proposal = find_v3_request(entry)
        except InvariantError:
            return
        if proposal is None or not may_write(proposal):
            self._idle.append(entry.index)
            return
        for digest in {digest_of(put.key, put.value) for put in puts_of(proposal)}:
            self._index_of[digest] = _AMBIGUOUS if digest in self._index_of else entry.index

    def _match(self, state: DatabaseState) -> set[Anchor]:
        revision_of: dict[bytes, int] = {}

        def take(bucket: Bucket, record: bytes, stored: bytes) -> None:
            if bucket != buckets.KEY or is_tombstone(record):
                return
            kv, revision = KeyValue.FromString(stored), decode_revision(record)[0]
            digest = digest_of(kv.key, kv.value)
            if self._index_of.get(digest, _AMBIGUOUS) != _AMBIGUOUS:
                revision_of[digest] = revision if revision_of.get(digest, revision) == revision else _AMBIGUOUS

        state.read(take)
        return {Anchor(self._index_of[digest], found) for digest, found in revision_of.items() if found != _AMBIGUOUS}
