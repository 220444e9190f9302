"""Carries out a plan: afterwards, `snap/db` is the member's store. All checks come before, and the log is locked.

Each step is atomic or can be repeated. After a crash, the next start inspects and decides again.
"""

import logging
import os
from contextlib import closing, suppress

import lmdb

from etcdkit.base.disk.files import write_atomically
from etcdkit.base.disk.presence import exists
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.plan import Action, Plan
from etcdkit.server.datadir.store_id import IdFile, digest_of_file, make_id, parse_id, read_id_file
from etcdkit.server.upgrade.old_layout import find_store_file
from etcdkit.storage.backend.checksums.blocks import ID_KEY
from etcdkit.storage.backend.map_size import MAP_BYTES
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.bolt.import_bolt import build_version
from etcdkit.storage.files import storage_errors
from etcdkit.storage.snap import Snapshotter


def check_unchanged(facts: Facts, *, with_log: bool) -> None:
    """Raise StorageError if the files are no longer those that were inspected."""
    now, before = facts.data_dir.fingerprint(), facts.fingerprint
    is_same_store = now.database == before.database and find_store_file(facts.data_dir) == facts.store_file
    if not is_same_store or (with_log and now.log != before.log):
        raise _changed(facts)


def _changed(facts: Facts) -> StorageError:
    return StorageError(f"{facts.data_dir.path} has changed during the start, as after a late mount; start again")


def prepare_store(plan: Plan, log: logging.Logger, progress: StartProgress | None = None) -> None:
    """Raise StorageError."""
    facts, data_dir = plan.facts, plan.facts.data_dir
    check_unchanged(facts, with_log=False)
    if facts.needs_upgrade:  # the upgrade has seen other files
        raise _changed(facts)
    with storage_errors(f"cannot prepare {data_dir.db}"):
        _tidy_snap(plan, log)
        with closing(StoreFolder(data_dir.db, is_checked=True)) as store:
            if not plan.keeps_store:
                _replace(plan, store, log, progress or StartProgress())
            with closing(store.open_current(MAP_BYTES)) as version:
                _tie_to_log(plan, version, log)
        data_dir.crash_mark.unlink(missing_ok=True)


def _tidy_snap(plan: Plan, log: logging.Logger) -> None:
    facts = plan.facts
    snapshotter = Snapshotter(str(facts.data_dir.snap))
    # The later ones were not readable, so this renames them.
    snapshotter.load_newest_available([each for each in facts.log.recorded if each.index > facts.log.snapshot.index])
    if plan.snapshot is not facts.log.snapshot:
        log_warn(log, "the .snap file is missing; made one without keys of the v2 API", index=plan.snapshot.index)
    if plan.action == Action.IMPORT:
        if facts.unrecorded and not facts.log.is_intact:
            log_warn(
                log,
                "the log of the restore is missing, so its cluster token, members and v2 keys are ignored; "
                "to keep them, restore again with this member's --wal-dir",
                path=str(facts.data_dir.wal),
            )
        # Those of replaced data may have higher terms. The purge would then keep them, and remove the new ones.
        for path in facts.unrecorded:
            path.replace(f"{path}.unused")


def _replace(plan: Plan, store: StoreFolder, log: logging.Logger, progress: StartProgress) -> None:
    data_dir = plan.facts.data_dir
    if plan.action == Action.CREATE:
        path = store.begin_version()
    else:
        with progress.step("importing the database"):
            path = build_version(store, plan.source.path, on_progress=lambda done: progress.note(records_done=done))
    if plan.action == Action.IMPORT:
        data_dir.imported_db.unlink(missing_ok=True)
        with suppress(OSError):  # not all file systems have hard links, and the member does not need the file
            os.link(data_dir.db.resolve(), data_dir.imported_db)
    with closing(StoreVersion(path)) as version:
        store.finish_version(version)
    if plan.source is plan.facts.received:
        log_info(log, "recovered the store from a received snapshot", path=str(plan.source.path))


def _tie_to_log(plan: Plan, version: StoreVersion, log: logging.Logger) -> None:
    facts, data_dir = plan.facts, plan.facts.data_dir
    stored_id = parse_id(version.read_note(ID_KEY))
    is_other_store = stored_id and not plan.keeps_store  # a new store has no ID yet
    if is_other_store or read_id_file(data_dir.id_file) != facts.log.id_file:
        raise _changed(facts)
    # A restore that was copied over a directory leaves the old file beside its own log.
    known = IdFile() if facts.log.is_just_restored and plan.action == Action.IMPORT else facts.log.id_file
    digest = known.import_digest
    # The start that imported the store may have ended before this point.
    is_untied = plan.keeps_store and not (stored_id or digest or known.began_empty)
    is_own_import = plan.action == Action.IMPORT or is_untied or facts.is_import_of_log
    if is_own_import and exists(data_dir.imported_db):
        with suppress(StorageError):
            digest = digest_of_file(data_dir.imported_db)
    store_id = known.store_id or facts.database.store_id or make_id()
    began_empty = plan.action == Action.CREATE or (known.began_empty and plan.action != Action.IMPORT)
    wanted = IdFile(store_id, digest, known.has_unlogged_data or plan.has_unlogged_data, began_empty, known.unknown)
    try:
        if wanted != facts.log.id_file:
            write_atomically(data_dir.id_file, wanted.encode())
        version.write_id(store_id)
    except (OSError, lmdb.Error) as error:  # a full disk must not stop the start
        log_warn(log, "cannot tie the store to its log; the next start tries again", error=str(error))
