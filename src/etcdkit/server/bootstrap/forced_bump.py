"""Ends a --force-new-cluster that has dropped members which may have had later writes: bumps the revision in place.

    new WAL segment -> apply the whole log -> bump -> .snap -> its WAL record -> remove the earlier segments

The log comes before the bump, because its transactions compare revisions. The bump is in no entry, so nothing may
replay the earlier log again: a joiner gets the store as a snapshot, and a lost store is not rebuilt from the WAL.

Until the WAL has the record, each start finds the mark of `force_new_cluster`, and repeats all steps. A second bump
does no harm, because no client has been served.
"""

from etcdkit.base.disk.files import write_atomically
from etcdkit.base.log import log_info
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState, Entry, HardState, Snapshot
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.bootstrap.revision_bump import BUMP_DEFAULT, make_bump_records, raise_revision
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.store_id import read_id_file
from etcdkit.server.environment import Environment
from etcdkit.server.settings import ServerSettings
from etcdkit.server.state import build_state
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.files import storage_errors
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.stored_entries import StoredEntries


def bump_in_place(
    environment: Environment, settings: ServerSettings, recovered: Recovered, backend: Backend, data_dir: DataDir
) -> None:
    """Update the files and `recovered`, whose member is alone after its log. Raise StorageError."""
    with storage_errors(f"cannot write {data_dir.id_file}"):  # in case a kill leaves the earlier segments
        write_atomically(data_dir.id_file, read_id_file(data_dir.id_file)._replace(has_unlogged_data=True).encode())
    last = _begin_segment(recovered)
    alone = ConfState([recovered.member_id])
    latest = _apply_log(environment, settings, recovered, backend, alone)
    raised = raise_revision(latest, BUMP_DEFAULT)
    for bucket, (key, value) in make_bump_records(raised).items():
        backend.put(bucket, key, value)
    backend.end_batch()
    backend.flush()
    recovered.v2store.skip_indexes(BUMP_DEFAULT)
    _replace_log(recovered, Snapshot(recovered.v2store.dump(), last.index, last.term, alone))
    log_info(
        environment.log,
        "bumped and compacted the revision, because the dropped members may have had later writes",
        latest_revision=latest,
        new_latest_revision=raised,
    )


def _begin_segment(recovered: Recovered) -> Entry:
    """Return the entry that a new leader would append. A segment cannot begin after its snapshot, so it needs one."""
    entry = Entry(recovered.hard_state.term + 1, recovered.hard_state.commit + 1)
    recovered.hard_state = HardState(entry.term, 0, entry.index)
    recovered.wal.cut()
    recovered.wal.persist(recovered.wal.encode([entry], recovered.hard_state))
    recovered.entries.extend(StoredEntries([entry]))
    return entry


def _apply_log(
    environment: Environment, settings: ServerSettings, recovered: Recovered, backend: Backend, alone: ConfState
) -> int:
    """Apply the entries as the running member would, and return the revision."""
    state = build_state(
        environment,
        settings,
        recovered,
        backend,
        waiting=(),
        lease_clock=environment.loop.time,
        on_granted=lambda ttl_seconds: None,
    )
    with environment.start_progress.step("replaying the WAL"):
        for entry in recovered.entries:
            if entry.type == ENTRY_NORMAL:
                while state.applier.apply_entry(entry) is None:
                    continue  # it runs in slices
            else:
                state.applier.apply_conf_change(entry, lambda change: alone)
            if backend.is_congested():
                backend.flush()
    return state.store.current_revision


def _replace_log(recovered: Recovered, snapshot: Snapshot) -> None:
    wal = recovered.wal
    recovered.snapshotter.save(snapshot)
    wal.persist(wal.encode_snapshot(WalSnapshot(snapshot.index, snapshot.term, snapshot.conf_state)))
    recovered.snapshot, recovered.entries, recovered.is_snapshot_unsaved = snapshot, StoredEntries(), False
    wal.release_lock_to(snapshot.index + 1)
    wal.purge(1)
