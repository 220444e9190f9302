"""Compares a database whose checksums prove nothing with a replay of a log that begins at the first start.

The replay is not simply better: upstream's log does not show whether it began beside a restored database. If it did,
the replay has other revisions, and hardly any record is the same. Upstream also applies a few requests that we refuse,
which shifts all later revisions. Damage changes single records, and shifts nothing.
"""

import tempfile
from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

from etcdkit.base.invariant import InvariantError
from etcdkit.server.repair.database_state import ACCESS_CONTROL, DatabaseState
from etcdkit.server.repair.log_remains import LogRemains
from etcdkit.server.repair.log_replay import OfflineApplier
from etcdkit.state.mvcc.key_value import key_of
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.salvage.walk import GapSet
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, encode_revision, is_tombstone

type AccessItems = dict[tuple[Bucket, bytes], bytes]


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result for a database that the log has made."""

    first_difference: int | None  # a revision; the known gaps do not count
    has_diverged: bool  # the member has applied a request differently, so the database is what its clients saw


def compare_with_log(state: DatabaseState, log: LogRemains, scratch: Path) -> Comparison | None:
    """Return None if the log has not made the database, or only a part of it. The log must have no gap."""
    entries = log.run_after(0)
    with tempfile.TemporaryDirectory(dir=scratch) as folder, closing(Backend.open(Path(folder))) as backend:
        replay = OfflineApplier(backend)
        try:
            for entry in entries[: state.index]:
                replay.apply_v3(entry)
            revision = replay.store.current_revision
            access = {(each, key): value for each in ACCESS_CONTROL for key, value in backend.scan(each, b"", None)}
            for entry in entries[state.index :]:  # the index may be corrupt, too
                replay.apply_v3(entry)
        except InvariantError:
            return None
        backend.flush()
        if len(entries) < state.index and replay.store.current_revision < state.revision:
            return None
        items = _SortedItems(backend)
        state.read(items.take)
        if len(items.other) > len(items.same):
            return None
        differences = [decode_revision(name)[0] for name in items.other]
        if not state.lacks(buckets.META):  # else its index and its compaction are unknown
            differences += _compare_revisions(state, items.same, backend, revision)
            if state.compacted > max(0, replay.store.compact_revision):
                differences.append(state.compacted)
            # These decide which later requests are refused. A user that the log lacks is from a restore.
            if items.access.keys() == access.keys() and items.access != access:
                differences.append(revision + 1)
        return Comparison(min(differences, default=None), _has_diverged(items, replay.store.current_revision))


class _SortedItems:
    """The names of a state's records, by whether the replay has them too; and the items of its access control."""

    def __init__(self, replayed: Backend) -> None:
        self._replayed = replayed
        self.same: set[bytes] = set()
        self.other: set[bytes] = set()
        self.access: AccessItems = {}

    def take(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        """If an item comes twice, the second one counts."""
        if bucket in ACCESS_CONTROL:
            self.access[bucket, key] = value
        elif bucket == buckets.KEY:
            self.same.discard(key)
            self.other.discard(key)
            (self.same if self._replayed.get(bucket, key) == value else self.other).add(key)


def _has_diverged(items: _SortedItems, last_replayed: int) -> bool:
    """Return whether the differences go on to the end, or there is a put after all that the replay gives."""
    if len(items.other) > 1 and max(items.other) > max(items.same):
        return True
    # A put repeats its revision in its content, so no damage has moved it there.
    return any(decode_revision(name)[0] > last_replayed and not is_tombstone(name) for name in items.other)


def _compare_revisions(state: DatabaseState, present: set[bytes], replayed: Backend, revision: int) -> list[int]:
    """Return the revisions of the records that a state at `revision` should have but lacks, or should not have yet."""
    end = encode_revision(revision + 1, 0)
    with closing(replayed.open_view()) as view:
        absent = _find_absent(present, chain.from_iterable(view.iterate(buckets.KEY, b"", end)), state.compacted)
    gaps = GapSet(state.key_gaps)
    names = [name for name in absent if not gaps.covers(buckets.KEY, name)] + [name for name in present if name >= end]
    return [decode_revision(name)[0] for name in names]


def _find_absent(present: set[bytes], records: Iterable[tuple[bytes, bytes]], compacted: int) -> list[bytes]:
    """Return the names of the records that are not present, although the compaction does not explain that."""
    absent: list[bytes] = []
    alive: set[bytes] = set()  # the keys whose last present record is a put
    needed: dict[bytes, bytes] = {}  # by key: the absent record that gives its state at the compaction
    for name, stored in records:
        if decode_revision(name)[0] > compacted:
            if name not in present:
                absent.append(name)
            continue
        key = key_of(stored)
        needed.pop(key, None)
        if name not in present:
            if key in alive or not is_tombstone(name):
                needed[key] = name
        elif is_tombstone(name):
            alive.discard(key)
        else:
            alive.add(key)
    return [*absent, *needed.values()]
