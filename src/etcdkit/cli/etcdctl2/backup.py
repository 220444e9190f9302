"""Copies a member's data directory, so that a new cluster can start from it with `etcd --force-new-cluster`.

    member/snap/*.snap   the newest snapshot that the WAL contains       -> with the newest keys of API 2, no members
    member/wal           all entries after it                            -> only those of API 3, under new ids
    member/snap/db       the keys of API 3                               -> only if requested, without members

Rules
  * Entries that are left out become empty ones: all indexes stay valid, also the index that the database has applied.
  * Requests of API 2 are applied here, and not by the copy. They compare indexes in which the changes of members count,
    so without those changes they would have other results.
  * All entries count as committed in the copy. The commit index on disk may be older than what clients were told, so
    every acknowledged entry is kept, and possibly one whose result is unknown.
  * The source's other voters are listed as removed. They may have later writes, so the forced start bumps the revision.
  * The WAL is written last: an interrupted copy is not a valid data directory. A failed one removes its files.

Upstream: etcdctl/ctlv2/command/backup_command.go; the first rule is that of 3.5's etcdutl.
"""

import json
import os
import re
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdkit.base.disk.folders import keeping_owner, removing_on_failure
from etcdkit.base.go.text import quote_text, to_text
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.pb import etcdserver_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ENTRY_NORMAL, ConfState, Entry, HardState, Snapshot
from etcdkit.raft.sizes import entry_size
from etcdkit.server.datadir.facts import DatabaseFacts
from etcdkit.server.datadir.inspect import open_reader
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import get_database
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.server.repair.database_state import find_states
from etcdkit.server.repair.log_replay import V2State, find_learner_doubt, replay_v2
from etcdkit.server.upgrade.old_layout import find_store_file
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members.membership import MEMBERS_PREFIX, REMOVED_PREFIX
from etcdkit.state.members.roster import Roster
from etcdkit.state.request.proposal import CLUSTER_MEMBER_ATTR_SET, V2, decode_entry_data
from etcdkit.state.v2store import V2Store
from etcdkit.storage import files
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.rewrite import Source, rewrite_bolt
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.reader import read_contents, valid_snapshot_entries
from etcdkit.storage.wal.stored_entries import StoredEntries

# The log is copied in writes of this size, each with a sync.
BATCH_BYTES: Final = 4 << 20

MEMBER_ATTRIBUTES: Final = re.compile(rb"/0/members/[0-9A-Fa-f]{1,16}/attributes")
PAGE_BYTES: Final = 4096
MEMBERSHIP_BUCKETS: Final = (buckets.CLUSTER, buckets.MEMBERS, buckets.MEMBERS_REMOVED)


@dataclass(frozen=True, slots=True)
class IgnoredEntry:
    """An entry that is left out of the copy. `path` is that of a member's attributes."""

    entry: Entry
    reason: str
    path: str = ""


def make_empty_folder(path: str) -> None:
    """Create a folder that only the owner may read, and its missing parents. Raise StorageError if it has files."""
    folder = Path(path)
    for missing in reversed([each for each in (folder, *folder.parents) if not each.exists()]):
        missing.mkdir(mode=0o700)
    found = sorted(os.listdir(path))
    if found:
        names = " ".join(quote_text(name) for name in found)
        raise StorageError(f"expected {quote_text(path)} to be empty, got [{names}]")


def copy_member(source: DataDir, target: DataDir, *, with_v3: bool, on_ignored: Callable[[IgnoredEntry], None]) -> None:
    """Write the copy; `on_ignored` gets each entry that is left out. Raise StorageError or OSError.

    `target.snap` must be empty. If the database is copied, too, no member may have it open; otherwise one may run.
    """
    database = get_database(inspect(source)) if with_v3 else None
    original = find_snapshot(source, [(each.term, each.index) for each in valid_snapshot_entries(str(source.wal))])
    contents = read_contents(str(source.wal), WalSnapshot(original.index, original.term))
    entries = (_translate(entry, with_v3, on_ignored) for entry in contents.entries)
    last = contents.entries[-1] if contents.entries else Entry(original.term, original.index)
    member_id = etcdserver_pb2.Metadata.FromString(contents.metadata).NodeID
    snapshot = _make_snapshot(original, contents.entries, member_id, source, target, on_ignored)
    start = WalSnapshot(snapshot.index, snapshot.term, snapshot.conf_state)
    hard_state = HardState(contents.hard_state.term, contents.hard_state.vote, last.index)
    with (
        keeping_owner(target.path, target.member, target.wal),
        removing_on_failure(target.snap),
    ):
        if not snapshot.is_empty():
            Snapshotter(str(target.snap)).save(snapshot)
        if database is not None:
            _copy_database(database, target.db, snapshot)
        else:
            _write_empty_database(target.db, last)
        files.sync_directory(str(target.snap))
        _write_log(str(target.wal), start, (entry for entry in entries if entry.index > start.index), hard_state)


def _make_snapshot(
    original: Snapshot,
    entries: StoredEntries,
    member_id: int,
    source: DataDir,
    target: DataDir,
    on_ignored: Callable[[IgnoredEntry], None],
) -> Snapshot:
    """Return a snapshot with the keys of API 2 after all entries."""

    def replay(roster: Roster) -> V2State:
        past_learners = find_past_learners(entries.conf_changes(), roster)
        with tempfile.TemporaryDirectory(dir=target.snap) as scratch:
            return replay_v2(original, entries, Path(scratch), past_learners=past_learners)

    if not entries and original.is_empty():
        return original
    v2 = replay(Roster())
    if v2.refused_learners:  # That depends on a flag of the member, so only its database knows.
        state = next(find_states(source, find_store_file(source)), None)  # takes no lock on our store
        v2 = replay(state.roster) if state else v2
        if doubt := find_learner_doubt(v2, state.roster.index if state else 0):
            on_ignored(IgnoredEntry(entries[v2.refused_learners[-1] - original.index - 1], f"uncertain: {doubt}"))
    if v2.index < original.index + len(entries):
        raise StorageError(f"entry {v2.index + 1} of the log cannot be applied")
    _drop_members(v2.store, member_id)
    # The first entry of a log adds a member, so a snapshot can take its place.
    place = entries[0] if original.is_empty() else original
    return Snapshot(v2.store.dump(), place.index, place.term, ConfState())


def _drop_members(store: V2Store, member_id: int) -> None:
    members = store.list_children(MEMBERS_PREFIX)
    voters = [
        path.rpartition("/")[2]
        for path in members
        if not json.loads(store.find_value(f"{path}/raftAttributes") or "{}").get("isLearner")
    ]
    for path in (*members, *store.list_children(REMOVED_PREFIX)):
        store.delete(path, recursive=True)
    for voter in voters:
        if voter != f"{member_id:x}":
            store.create(f"{REMOVED_PREFIX}/{voter}", "")


def _translate(entry: Entry, with_v3: bool, on_ignored: Callable[[IgnoredEntry], None]) -> Entry:
    """Return the entry, or an empty one if the copy must not contain it."""
    ignored = _find_fault(entry, with_v3)
    if ignored is not None:
        on_ignored(ignored)
    elif not entry.data or decode_entry_data(entry.data).kind != V2:
        return entry
    return Entry(entry.term, entry.index, ENTRY_NORMAL)


def _find_fault(entry: Entry, with_v3: bool) -> IgnoredEntry | None:
    if entry.type != ENTRY_NORMAL:
        kind = "EntryConfChange " if entry.type == ENTRY_CONF_CHANGE else ""
        return IgnoredEntry(entry, f"ignoring {kind}raft entry")
    if not entry.data:
        return None
    try:
        proposal = decode_entry_data(entry.data)
    except InvariantError as error:
        raise StorageError(f"entry {entry.index}: {error}") from None
    if proposal.kind == V2:
        path = proposal.request.Path
        is_attribute = proposal.request.Method == b"PUT" and MEMBER_ATTRIBUTES.search(path)
        return IgnoredEntry(entry, "ignoring member attribute update on", to_text(path)) if is_attribute else None
    if proposal.kind == CLUSTER_MEMBER_ATTR_SET:
        return IgnoredEntry(entry, "ignoring cluster_member_attr_set")
    return None if with_v3 else IgnoredEntry(entry, "ignoring v3 raft entry")


def _copy_database(source: DatabaseFacts, target: Path, snapshot: Snapshot) -> None:
    replaced: dict[bytes, list[Item]] = {buckets.NAMES[bucket]: [] for bucket in MEMBERSHIP_BUCKETS}
    with open_reader(source) as reader:
        if snapshot.index == 1:  # A database must not be older than the snapshot, even if it has applied nothing.
            name = buckets.NAMES[buckets.META]
            known = (
                dict(item for items in reader.iterate(name) for item in items) if name in reader.bucket_names() else {}
            )
            known[meta.CONSISTENT_INDEX] = meta.encode_u64(max(1, meta.decode_u64(known.get(meta.CONSISTENT_INDEX))))
            replaced[name] = sorted(known.items())
        rewrite_bolt(reader, target, replaced)


def _write_empty_database(target: Path, last: Entry) -> None:
    """Write a database that has applied all entries and has no keys."""
    applied = [(meta.CONSISTENT_INDEX, meta.encode_u64(last.index)), (meta.TERM, meta.encode_u64(last.term))]
    rewrite_bolt(_Nothing(), target, {buckets.NAMES[buckets.META]: applied})


class _Nothing(Source):
    """A database without buckets."""

    page_bytes = PAGE_BYTES

    def bucket_names(self) -> list[bytes]:
        return []

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        return iter(())


def _write_log(directory: str, start: WalSnapshot, entries: Iterable[Entry], hard_state: HardState) -> None:
    ids = RequestIdGenerator(0, int(time.time() * 1000))
    metadata = etcdserver_pb2.Metadata(NodeID=ids.next_id(), ClusterID=ids.next_id())
    wal = Wal.create(directory, metadata.SerializeToString())
    try:
        if start.index:
            wal.persist(wal.encode_snapshot(start))
        batch: list[Entry] = []
        batch_bytes = 0
        for entry in entries:
            batch.append(entry)
            batch_bytes += entry_size(entry)
            if batch_bytes > BATCH_BYTES:
                wal.persist(wal.encode(batch, None))
                batch, batch_bytes = [], 0
        wal.persist(wal.encode(batch, hard_state))
    except BaseException:
        wal.discard()
        raise
    finally:
        wal.close()
