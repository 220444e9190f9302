"""Brings a data directory to today's format. A start calls `upgrade` before it inspects; so do commands that write.

    step              for files of                            free space needed
    move_store        before 0.5                              none
    convert_lmdb      0.3.0 or earlier, if in LMDB 1.0        the store's size in use, and the reserve
    add_checksums     0.3.0 or earlier                        8 bytes for each revision, and the reserve
    finish_move       before 0.5; only in a start             none
    merge_record      0.5.1 to 1.1                            4 KiB

Rules
  * No file holds a version, because scripts replace `snap/db`. Each step recognises its own input.
  * A step can be repeated after a kill or a power cut at any point.
  * The room for all steps is checked before one of them changes a file.
  * The store is left alone if the decision table refuses the directory. It may be corrupt, or a volume may be missing.
    The caller's own inspection then finds the same, and leads to a refusal or a self-repair.
  * A start can still refuse a flag after the upgrade, such as a --behave-as that does not fit the data.
"""

import fcntl
import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final, Protocol

import lmdb

from etcdkit.base.disk.folders import inheriting_owner
from etcdkit.base.disk.presence import is_directory
from etcdkit.base.disk.space import check_room, reserve_for
from etcdkit.base.invariant import InUse, StorageError
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.pb.raft_values import Snapshot
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.decide import decide_by_files
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.upgrade import add_checksums, convert_lmdb, finish_move, merge_record, move_store, old_layout
from etcdkit.server.upgrade.old_store import OldStoreReader
from etcdkit.server.upgrade.recognise import find_second_database, inspect
from etcdkit.storage.file_system import IS_LOCKED, lock_error
from etcdkit.storage.files import storage_errors


class Step(Protocol):
    def is_due(self, data_dir: DataDir) -> bool:
        """Return whether the step may have work. Each start asks this, so it must be quick."""

    def run(self, facts: Facts, log: logging.Logger) -> None:
        """`facts` are from before the first step. Raise StorageError, OSError or lmdb.Error."""


# `merge_record` comes last. It is not in this list, because it also runs beside a store that is refused.
STORE_STEPS: Final[tuple[Step, ...]] = (move_store, convert_lmdb, add_checksums, finish_move)


def upgrade(
    data_dir: DataDir, log: logging.Logger, progress: StartProgress | None = None, *, is_log_known: bool = True
) -> bool:
    """Run the steps that are due; return whether the store had any. Raise StorageError, or StoreDamaged at corruption.

    Without `is_log_known`, the member may have a --wal-dir. The steps that need its log then wait for its next start.
    """
    progress = progress or StartProgress()
    steps = [step for step in STORE_STEPS if is_log_known or step is not finish_move]
    with storage_errors(f"cannot read {data_dir.path}"):
        is_store_due = any(step.is_due(data_dir) for step in steps)
        if not is_store_due and not merge_record.is_due(data_dir):
            return False
    try:
        with _locking(data_dir), inheriting_owner(data_dir.member, *_list_new_files(data_dir)):
            facts = inspect(data_dir, progress=progress) if is_store_due else None
            merge_record.check_room_for(data_dir)
            is_changed = facts is not None and _may_change_store(facts, is_log_known=is_log_known)
            if facts and is_changed:
                _check_room_for_store(facts)
                check_unchanged(facts, with_log=True)
                with progress.step("upgrading the store"):
                    _run(steps, facts, log)
            if merge_record.is_due(data_dir):
                merge_record.run(data_dir)
            return is_changed
    except (OSError, lmdb.Error) as error:
        raise StorageError(f"cannot upgrade {data_dir.path} from an earlier release: {error}") from error


def _run(steps: list[Step], facts: Facts, log: logging.Logger) -> None:
    for step in steps:
        if step.is_due(facts.data_dir):
            step.run(facts, log)


def _may_change_store(facts: Facts, *, is_log_known: bool) -> bool:
    if not is_log_known:
        # Only the log tells a restored `db` from one that was left behind after its import.
        is_clear = facts.log.is_intact or not find_second_database(facts)
        return facts.needs_upgrade and is_clear and not facts.ambiguity
    # `finish_move` sets later `.snap` files aside.
    return isinstance(decide_by_files(replace(facts, unrecorded_snapshot=Snapshot())), Plan)


def _check_room_for_store(facts: Facts) -> None:
    """The move is a rename, so the store stays on its disk."""
    store = facts.database
    if facts.needs_upgrade and not store.has_checksums:
        with OldStoreReader(store.path) as reader:
            size = convert_lmdb.count_bytes(reader) + add_checksums.count_bytes(reader)
        check_room(store.path, size, reserve_bytes=reserve_for(size))


def _list_new_files(data_dir: DataDir) -> list[Path]:
    """Root may run an offline command, and the member must be able to open these afterwards."""
    stores = (data_dir.db, old_layout.linked_store_of(data_dir))
    files = [data_dir.record.path, *stores, *(Path(f"{store}-lock") for store in stores)]
    return [file for file in files if is_directory(file.parent)]


@contextmanager
def _locking(data_dir: DataDir) -> Iterator[None]:
    """The directory's lock is a shared one, so a lock on `member` excludes other upgrades."""
    descriptor = os.open(data_dir.member, os.O_RDONLY | os.O_CLOEXEC)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if error.errno not in IS_LOCKED:
                raise lock_error(data_dir.member, error) from error
            raise InUse(f"{data_dir.path} is in use: another process is upgrading it") from error
        with old_layout.lock(data_dir):
            pass  # no member has the store open. The steps lock that file themselves
        with old_layout.lock(data_dir, with_db=False):
            yield
    finally:
        os.close(descriptor)
