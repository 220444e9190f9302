"""Inspects a data directory of any release. `datadir.inspect` knows today's layout, and this adds the earlier ones.

A start upgrades first, so it finds old files only if the upgrade had to leave them: they are corrupt, or are refused.
Offline commands that only read do not upgrade.
"""

from etcdkit.base.disk.presence import exists
from etcdkit.base.invariant import InUse, StorageError
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.server.datadir.facts import DatabaseFacts, Facts, LogFacts, State
from etcdkit.server.datadir.inspect import read_database_file, read_log_and_db, read_rest
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade import old_layout
from etcdkit.storage.files import storage_errors


def inspect(
    data_dir: DataDir,
    *,
    verify: bool = False,
    open_stores: bool = True,
    damage: StorageError | None = None,
    progress: StartProgress | None = None,
) -> Facts:
    """Return what the directory holds. No file is changed, and no fault of a file is raised: it becomes a `State`.

    `verify`: read all records of a store. Without `open_stores`, read only its ID: LMDB may crash on it. `damage` is
    the corruption that an attempt to start has found.
    """
    facts = Facts(data_dir=data_dir, database=DatabaseFacts(path=data_dir.db), log=LogFacts(), damage=damage)
    progress = progress or StartProgress()
    try:
        with (
            storage_errors(f"cannot read {data_dir.path}"),
            old_layout.lock(data_dir),
            progress.step("checking the store"),
        ):
            facts.store_file = old_layout.find_store_file(data_dir)
            read_log_and_db(facts, progress)
            _add_old_files(facts)
            # After the upgrade, the earlier release cannot open the store, so all checks come first.
            read_rest(facts, verify=verify or facts.needs_upgrade, open_stores=open_stores)
            facts.ambiguity = find_ambiguity(facts)
    except StorageError as error:
        facts.database.state = facts.log.state = State.LOCKED if isinstance(error, InUse) else State.UNREADABLE
        facts.database.error = facts.log.error = str(error)
    return facts


def _add_old_files(facts: Facts) -> None:
    data_dir, db, log = facts.data_dir, facts.database, facts.log
    db.has_checksums = db.has_checksums and old_layout.has_checksums(db.path)
    if old_layout.is_expected(data_dir):
        facts.database = old_layout.choose_database(data_dir, db, log)
        facts.unlinked_store = old_layout.find_unlinked_store(data_dir)
        facts.repair.may_lack_volume = facts.database.state == State.ABSENT
        log.is_tied_to_import = old_layout.is_import_of(data_dir, log.store_id)


def find_second_database(facts: Facts) -> DatabaseFacts | None:
    """Return `snap/db` if it is there beside an old store that it does not clearly replace."""
    db = facts.data_dir.db
    if facts.database.path == db or not exists(db):
        return None
    second = read_database_file(db)
    return None if second.state == State.ABSENT else second


def find_ambiguity(facts: Facts) -> str:
    """Return why either of two files may be the member's database; nothing if that is clear.

    It is clear if the old store has all of the bbolt file beside it. So ask again after reading that store later.
    """
    store = facts.database
    second = find_second_database(facts) if store.is_intact else None
    if second is None or (second.is_bolt and second.index <= store.index):
        return ""
    return (
        f"there are two databases, {second.path} and {store.path} of an earlier release. Move the one that is out of "
        "date out of the data directory"
    )
