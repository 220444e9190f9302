"""Makes the lost records of a damaged database again, from a log that does not reach back to a whole state.

The database keeps old revisions, but no old users, alarms or leases. So a replay of a part of the log cannot tell which
requests were refused. It is used only where none was (`log_alignment`), and only if it also gives the intact records
around the gap, byte for byte, and the stored checksums of the lost ones. No intact record is changed.
"""

import shutil
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from itertools import chain, groupby
from pathlib import Path
from typing import Final

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, TxnRequest
from etcdkit.server.repair.database_state import Checksum, DatabaseState
from etcdkit.server.repair.log_alignment import Anchor, LogAlignment, may_write
from etcdkit.server.repair.log_remains import LogRemains
from etcdkit.server.repair.log_replay import COMMIT_BYTES, OfflineApplier, find_v3_request, puts_of
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.checksums.blocks import checksum_of
from etcdkit.storage.backend.salvage.walk import Gap
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision, encode_revision, is_tombstone

_ANY_TTL_SECONDS: Final = 60


@dataclass(slots=True)
class Refill:
    """What the log has done for the gaps in the keys."""

    remaining: list[Gap]
    count: int = 0  # of the records that were made again
    doubtful: list[Gap] = field(default_factory=list)  # filled, although a checksum from a migration differs


def refill(backend: Backend, state: DatabaseState, log: LogRemains, alignment: LogAlignment, scratch: Path) -> Refill:
    """Fill the gaps in a copy of `state`, until one is not certain. `scratch` must not exist, and is removed again."""
    gaps = sorted(state.key_gaps, key=lambda gap: gap.after or b"")
    if not gaps or not log.entries or state.lacks(buckets.META):
        return Refill(gaps)
    result, filled = Refill([]), 0
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, scratch, ignore_errors=True)
        past = _Past(stack.enter_context(closing(Backend.open(scratch))), backend, log)
        for gap in gaps:
            made = _make_records(backend, gap, alignment, past)
            if made is None:
                break
            # Refused repeats of older requests can give the same neighbours, but another value in the gap.
            if not {checksum_of(*item) for item in made.items()}.issuperset(gap.checksums):
                if state.checksums.of(_first_revision(gap)) != Checksum.MIGRATION:
                    break
                result.doubtful.append(gap)  # the checksum may be that of a record that was corrupt already
            for record, stored in made.items():
                if gap.covers(buckets.KEY, record) and backend.get(buckets.KEY, record) is None:
                    backend.put(buckets.KEY, record, stored)
                    result.count += 1
            backend.end_batch()
            backend.flush()
            filled += 1
    result.remaining = gaps[filled:]
    return result


def _first_revision(gap: Gap) -> int:
    return decode_revision(gap.after)[0] if gap.after else 2


def _make_records(backend: Backend, gap: Gap, alignment: LogAlignment, past: _Past) -> dict[bytes, bytes] | None:
    """Return the records in and around a gap; None if they are not certain. No record before it may be missing."""
    if gap.before is None:
        return None
    span = alignment.find_entries(_first_revision(gap), decode_revision(gap.before)[0])
    if span is None or span[0].revision < _read_compacted(backend) or not past.maybe_replay(*span):
        return None
    bounds = _bounds(span[0].revision, span[1].revision)
    made = dict(past.backend.scan(buckets.KEY, *bounds))
    if any(made.get(record) != stored for record, stored in backend.scan(buckets.KEY, *bounds)):
        return None
    return made


def _read_compacted(backend: Backend) -> int:
    stored = backend.get(buckets.META, meta.SCHEDULED_COMPACT_REVISION)
    return 0 if stored is None else decode_revision(stored)[0]


def _bounds(after: int, last: int) -> tuple[bytes, bytes]:
    return encode_revision(after + 1, 0), encode_revision(last + 1, 0)


class _Past:
    """The keys of a database as of one revision. It moves forward from gap to gap, so each record is read once."""

    def __init__(self, backend: Backend, source: Backend, log: LogRemains) -> None:
        self.backend = backend
        self._source = source
        self._log = log
        self._applier: OfflineApplier | None = None
        self._position = Anchor(0, 0)

    def maybe_replay(self, start: Anchor, end: Anchor) -> bool:
        """Make the records between two anchors from the log. Return False if that fails; then nothing may follow."""
        if self._applier is None:
            self._applier = self._open(start.revision)
        elif start.revision > self._position.revision:
            self._follow_source(self._applier, start.revision)
        else:  # the span of the gap before reaches into this one
            start = self._position
        replay = self._applier
        entries = self._log.find_run(start.raft_index, end.raft_index)
        if entries is None or replay.store.current_revision != start.revision:
            return False
        for entry in entries:
            proposal = find_v3_request(entry)
            if proposal is not None and may_write(proposal):
                _grant(replay, _leases_of(proposal))
                replay.apply(entry)
        self._position = end
        return replay.store.current_revision == end.revision

    def _open(self, revision: int) -> OfflineApplier:
        """Copy the records up to a revision. A compaction may have removed some, so they cannot be written again."""
        with closing(self._source.open_view()) as view:
            for items in view.iterate(buckets.KEY, *_bounds(0, revision)):
                for record, stored in items:
                    self.backend.put(buckets.KEY, record, stored)
                self.backend.end_batch()
                self.backend.flush()
        replay = OfflineApplier(self.backend)
        _grant(replay, {lease_id for lease_id, _ in replay.store.lease_attachments()})
        replay.lessor.bind(replay.store)
        return replay

    def _follow_source(self, replay: OfflineApplier, revision: int) -> None:
        """Write the source's changes up to a revision again, which also updates the index and the leases."""
        size = 0
        with closing(self._source.open_view()) as view:
            records = chain.from_iterable(view.iterate(buckets.KEY, *_bounds(self._position.revision, revision)))
            for _, items in groupby(records, key=lambda item: decode_revision(item[0])[0]):
                txn = TxnRequest()
                for record, stored in items:
                    kv, size = KeyValue.FromString(stored), size + len(stored)
                    if is_tombstone(record):
                        txn.success.add(request_delete_range=DeleteRangeRequest(key=kv.key))
                    else:
                        _grant(replay, {kv.lease})
                        txn.success.add(request_put=PutRequest(key=kv.key, value=kv.value, lease=kv.lease))
                run_steps(replay.store.txn_steps(txn))
                self.backend.end_batch()
                if size > COMMIT_BYTES:
                    self.backend.flush()
                    size = 0
        self.backend.flush()


def _grant(replay: OfflineApplier, lease_ids: set[int]) -> None:
    """No request was refused, so each lease existed."""
    for lease_id in lease_ids - {0}:
        if not replay.lessor.exists(lease_id):
            replay.lessor.grant(lease_id, _ANY_TTL_SECONDS)


def _leases_of(proposal: Proposal) -> set[int]:
    if proposal.kind == kinds.LEASE_REVOKE:
        return {proposal.request.ID}
    return {put.lease for put in puts_of(proposal)}
