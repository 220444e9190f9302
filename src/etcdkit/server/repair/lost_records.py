"""Makes the lost records of a damaged database again, from a log that does not reach back to a whole state.

The database keeps old revisions, but no old users, alarms or leases. So a replay of a part of the log cannot tell which
requests were refused. It is used only where none was (`log_alignment`), and only if it also gives the intact records
around the gap, byte for byte, and the stored checksums of the lost ones. No intact record is changed.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdkit.pb.raft_values import Entry
from etcdkit.server.repair.database_state import Checksum, DatabaseState
from etcdkit.server.repair.log_alignment import Anchor, LogAlignment, may_write
from etcdkit.server.repair.log_remains import LogRemains
from etcdkit.server.repair.log_replay import OfflineApplier, find_v3_request, puts_of
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.checksums.blocks import checksum_of
from etcdkit.storage.backend.salvage.walk import Gap
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision, encode_revision

_ANY_TTL_SECONDS: Final = 60


@dataclass(slots=True)
class Refill:
    """What the log has done for the gaps in the keys."""

    remaining: list[Gap]
    count: int = 0  # of the records that were made again
    doubtful: list[Gap] = field(default_factory=list)  # filled, although a checksum from a migration differs


def refill(backend: Backend, state: DatabaseState, log: LogRemains, alignment: LogAlignment, scratch: Path) -> Refill:
    """Fill the gaps in a copy of `state`, until one is not certain. `scratch` must not exist, and is removed again."""
    result = Refill(sorted(state.key_gaps, key=lambda gap: gap.after or b""))
    while result.remaining and log.entries and not state.lacks(buckets.META):
        gap = result.remaining[0]
        made = _make_records(backend, gap, log, alignment, scratch)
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
        del result.remaining[0]
    return result


def _first_revision(gap: Gap) -> int:
    return decode_revision(gap.after)[0] if gap.after else 2


def _make_records(
    backend: Backend, gap: Gap, log: LogRemains, alignment: LogAlignment, scratch: Path
) -> dict[bytes, bytes] | None:
    """Return the records in and around a gap; None if they are not certain. No record before it may be missing."""
    if gap.before is None:
        return None
    span = alignment.find_entries(_first_revision(gap), decode_revision(gap.before)[0])
    if span is None or span[0].revision < _read_compacted(backend):
        return None
    start, end = span
    entries = log.run_after(start.raft_index)[: end.raft_index - start.raft_index]
    try:
        with closing(Backend.open(scratch)) as past:
            _copy_records(backend, past, start)
            if _replay(entries, past) != end.revision:
                return None
            bounds = encode_revision(start.revision + 1, 0), encode_revision(end.revision + 1, 0)
            made = dict(past.scan(buckets.KEY, *bounds))
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    if any(made.get(record) != stored for record, stored in backend.scan(buckets.KEY, *bounds)):
        return None
    return made


def _read_compacted(backend: Backend) -> int:
    stored = backend.get(buckets.META, meta.SCHEDULED_COMPACT_REVISION)
    return 0 if stored is None else decode_revision(stored)[0]


def _copy_records(source: Backend, target: Backend, until: Anchor) -> None:
    with closing(source.open_view()) as view:
        for items in view.iterate(buckets.KEY, b"", encode_revision(until.revision + 1, 0)):
            for record, stored in items:
                target.put(buckets.KEY, record, stored)
            target.end_batch()
            target.flush()


def _replay(entries: Sequence[Entry], past: Backend) -> int:
    """Apply the entries that may write, and return the revision. None was refused, so each lease existed."""
    replay = OfflineApplier(past)
    for entry in entries:
        proposal = find_v3_request(entry)
        if proposal is None or not may_write(proposal):
            continue
        for lease_id in _leases_of(proposal):
            if not replay.lessor.exists(lease_id):
                replay.lessor.grant(lease_id, _ANY_TTL_SECONDS)
                replay.lessor.bind(replay.store)
        replay.apply(entry)
    return replay.store.current_revision


def _leases_of(proposal: Proposal) -> set[int]:
    if proposal.kind == kinds.LEASE_REVOKE:
        return {proposal.request.ID} - {0}
    return {put.lease for put in puts_of(proposal)} - {0}
