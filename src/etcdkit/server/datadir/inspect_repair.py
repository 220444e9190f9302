"""Reads the facts that only a repair needs. A healthy start does not import this module."""

from contextlib import suppress
from pathlib import Path

from etcdkit.base.disk.presence import exists
from etcdkit.base.invariant import LogRefused
from etcdkit.server.datadir.decide import decide_by_files
from etcdkit.server.datadir.facts import Facts, State
from etcdkit.server.datadir.local_member import load_v2store, replay_changes
from etcdkit.server.datadir.logged_versions import find_versions
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.state.members.membership import read_members, read_removed_ids
from etcdkit.state.members.roster import make_roster
from etcdkit.state.request.proposal import DOWNGRADE_INFO_SET
from etcdkit.storage.maintenance_rules import check_copy
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.names import list_segments, select_segments
from etcdkit.storage.wal.reader import read_contents


def read_repair_facts(facts: Facts, without_store: Facts) -> None:
    """`without_store` are the facts that a start would find after the store is set aside."""
    repair, log, database = facts.repair, facts.log, facts.database
    if not log.is_intact:
        repair.unneeded_segments = _find_unneeded_segments(facts)
        return
    v2store = load_v2store(log)
    members = read_members(v2store)
    repair.snapshot_roster = make_roster(log.snapshot.index, members, read_removed_ids(v2store))
    repair.local = replay_changes(log, members, log.entries.conf_changes())
    if database.state == State.ABSENT:
        repair.may_lack_volume |= not facts.snap_files
    repair.rebuild_index = _find_rebuild_index(without_store)
    try:
        # The old store stays on the disk, and the same writes make the new one about as large.
        size = database.path.stat().st_size if exists(database.path) else 0
        check_copy(facts.data_dir.snap, store_bytes=size, missing_bytes=size)
    except OSError as error:
        repair.room_error = str(error)


def _find_rebuild_index(without_store: Facts) -> int | None:
    log = without_store.log
    if not log.store_id:  # that file also says whether the store had data that is not in the log
        return None
    if without_store.unrecorded:  # the log may be an old copy
        return None
    if isinstance(decide_by_files(without_store), Plan):
        return log.snapshot.index
    # Then from the first entry. Unless the store began empty, the snapshots may be the only sign of an import.
    has_import = without_store.imported or log.restore_index or log.id_file.may_lack_keys
    if has_import or not log.id_file.began_empty:
        return None
    try:
        entries = read_contents(str(without_store.data_dir.wal), WalSnapshot()).entries
    except LogRefused:
        return None
    if len(entries) != log.last_index:  # it ends with a peer's snapshot
        return None
    # After a downgrade, the member would stop at the entry with the higher version.
    return None if any(kind == DOWNGRADE_INFO_SET for kind, _ in find_versions(entries)) else 0


def _find_unneeded_segments(facts: Facts) -> list[Path]:
    """Return the segments before the newest snapshot, oldest first, if all later ones and the store are intact."""
    data_dir, directory = facts.data_dir, str(facts.data_dir.wal)
    with suppress(LogRefused):
        snapshot, names = find_snapshot(data_dir, None), list_segments(directory)
        entries = read_contents(directory, WalSnapshot(snapshot.index, snapshot.term)).entries
        if facts.database.is_intact and snapshot.index <= facts.database.index <= snapshot.index + len(entries):
            needed = select_segments(directory, names, snapshot.index)
            return [data_dir.wal / name.file_name() for name in names if name not in needed]
    return []
