"""Moves the store aside if a script has replaced or emptied `member/snap` and `member/wal`.

Upstream has only these two folders, so scripts for it leave `member/store` behind. Each start leaves marks.
The one in the store says that `snap/db` was gone then, so any such file is new. The one in `snap` keeps that folder
from being empty, so a reset differs from a log that is lost or not mounted yet.

    log                 member/snap                              the store
    of a new restore    the db of that restore                   is replaced, also without a mark
    any                 a new db that the log continues          is replaced
    none                a new db of a restore                    is replaced
    none                empty or missing                         is replaced: the member starts without data
    any or none         a new db that has applied nothing        stays: upstream leaves one when it refuses to start
    any or none         any other new db                         stays, and the start is refused
    all other cases                                              stays, and the start compares it with the log

Volumes that are not mounted yet look like emptied folders. So these marks, and one beside the log, hold the same random
ID. When the real `snap` returns, the store with its ID returns, too. A store with another ID is never used: its indexes
may fit by chance.

No data is deleted. The store is moved last, so the next start completes an interrupted move.
"""

from __future__ import annotations

import logging
import secrets
import shutil
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.base.files import sync_directory, write_atomically
from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.base.log import log_warn
from etcdkit.embed.auto_join.tickets import FILE_NAME, TicketFile
from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.server.repair.data_dir import DataDir, read_mark
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.snap.snapshotter import snap_file_name
from etcdkit.storage.wal import WalSnapshot, valid_snapshot_entries
from etcdkit.storage.wal.files import make_directory, storage_errors
from etcdkit.storage.wal.names import list_segments
from etcdkit.storage.wal.reader import read_contents

# No leader has this term: the first election is for term 2.
RESTORE_TERM: Final = 1


class _Log(NamedTuple):
    """A log that continues `snap/db`."""

    cluster_id: int
    snapshots: list[WalSnapshot]
    is_just_restored: bool


def write_marks(data_dir: DataDir) -> None:
    """Mark a directory whose store and log have passed the checks of a start."""
    marks = (data_dir.wal_mark, data_dir.snap_mark, data_dir.store_mark)
    mark_id = next(filter(None, map(read_mark, marks)), secrets.token_hex(16).encode())
    # A full disk must not stop the start. Without marks, a replaced directory is refused instead of recognized.
    with suppress(OSError):
        for mark in marks:
            if read_mark(mark) != mark_id:
                write_atomically(mark, mark_id)


def set_aside_replaced_store(data_dir: DataDir, log: logging.Logger) -> None:
    """Apply the table above, before a start reads anything else. Raise StorageError."""
    with storage_errors(f"cannot prepare {data_dir.member}"):
        _bring_back_store(data_dir, log)
        is_marked = data_dir.store_mark.exists()
        has_log = bool(list_segments(str(data_dir.wal)))
        if not data_dir.db.exists():
            if is_marked and not has_log and _is_emptied(data_dir.snap):
                _set_aside(data_dir, None, log)
            return
        traces = (data_dir.store / "current", data_dir.snap_mark, data_dir.member / FILE_NAME)
        if not is_marked and not any(path.exists() for path in traces):
            return  # only upstream or a restore has written here
        index, term = read_position(data_dir.db)
        if index == 0:
            with data_dir.lock():
                data_dir.db.replace(data_dir.snap / "db.unused")
            return
        found = _find_continuing_log(data_dir, index, term) if has_log else None
        if found is not None and (is_marked or found.is_just_restored):
            _set_aside(data_dir, found, log)
        elif is_marked and not has_log and term == RESTORE_TERM:
            _set_aside(data_dir, None, log)
        elif is_marked:
            raise StorageError(
                f"{data_dir.db} is new since the last start, and {data_dir.wal} has no log that continues it. To serve "
                "its data, make a new directory from it with `etcdutl snapshot restore`. To keep the data that this "
                "member had, move that file away"
            )


def read_position(db: Path) -> tuple[int, int]:
    """Return index and term of the last entry that a bbolt file has applied. Files of etcd 3.4 have no term."""
    with BoltReader(db) as reader:
        index, term = (reader.get(buckets.NAMES[buckets.META], key) for key in (meta.CONSISTENT_INDEX, meta.TERM))
    return meta.decode_u64(index), meta.decode_u64(term)


def _is_emptied(folder: Path) -> bool:
    if folder.exists():
        return not any(folder.iterdir())
    return not folder.is_symlink()  # a dangling link leads to a volume that is not mounted


def _find_continuing_log(data_dir: DataDir, index: int, term: int) -> _Log | None:
    """Return the log if it has the last entry of `snap/db`, and is of one of that file's members."""
    try:
        snapshots = valid_snapshot_entries(str(data_dir.wal))
        start = snapshots[-1] if snapshots else WalSnapshot()
        contents = read_contents(str(data_dir.wal), start)
    except LogRefused:
        return None
    ids = Metadata.FromString(contents.metadata)
    if start.index == index and start.term == contents.hard_state.term == RESTORE_TERM:
        return _Log(ids.ClusterID, snapshots, is_just_restored=True)
    terms = {start.index: start.term} | {entry.index: entry.term for entry in contents.entries}
    if index not in terms or term not in (0, terms[index]):
        return None
    with BoltReader(data_dir.db) as reader:
        if reader.get(buckets.NAMES[buckets.MEMBERS], records.encode_member_id(ids.NodeID)) is None:
            return None
    return _Log(ids.ClusterID, snapshots, is_just_restored=False)


def _set_aside(data_dir: DataDir, found: _Log | None, log: logging.Logger) -> None:
    """Move the store and what belongs to it into a folder that has the form of a data directory."""
    kept = {snap_file_name(term=each.term, index=each.index) for each in found.snapshots} if found else set()
    # Old snapshots may have higher terms. The purge would then keep them, and remove the new ones.
    old = [path for path in data_dir.snap.glob("*.snap*") if path.name not in kept]
    if found is None or found.is_just_restored or found.cluster_id != TicketFile(data_dir.member).load().cluster_id:
        old.append(data_dir.member / FILE_NAME)
    old = [path for path in (*old, data_dir.imported_db, data_dir.store) if path.exists()]
    if not old:
        return
    with data_dir.lock():
        for mark in (data_dir.snap_mark, data_dir.wal_mark):
            if mark.exists():  # the next store must get a new ID
                mark.unlink()
                sync_directory(mark.parent)
        aside = _make_aside(data_dir)
        _move(old, data_dir, aside)
    log_warn(
        log,
        "member/snap was replaced or emptied; moved the old store aside. If a volume is not mounted yet, "
        "keep that store: stop the member, mount the volume, and start again",
        path=str(aside.path),
    )


def _bring_back_store(data_dir: DataDir, log: logging.Logger) -> None:
    """If the store of this `member/snap` was moved aside, exchange the current store for it."""
    wanted = read_mark(data_dir.snap_mark)
    if wanted in (b"", read_mark(data_dir.store_mark)):
        return
    for earlier in map(DataDir, sorted(data_dir.member.glob("replaced-*"), reverse=True)):
        if read_mark(earlier.store_mark) == wanted:
            with data_dir.lock():
                aside = _make_aside(data_dir)
                if data_dir.has_store:  # otherwise this completes an interrupted exchange
                    _move([data_dir.member / FILE_NAME, data_dir.store], data_dir, aside)
                _move([earlier.member / FILE_NAME, earlier.store], earlier, data_dir)
            text = "an earlier member/snap is back; moved its store back, and what was written meanwhile aside"
            log_warn(log, text, path=str(aside.path))
            return


def _make_aside(data_dir: DataDir) -> DataDir:
    prefix = time.strftime("replaced-%Y%m%dT%H%M%SZ-", time.gmtime())
    aside = DataDir(Path(tempfile.mkdtemp(prefix=prefix, dir=data_dir.member)))
    make_directory(str(aside.snap))
    return aside


def _move(paths: list[Path], source: DataDir, target: DataDir) -> None:
    """Move those of `paths` that exist to the same place in `target`."""
    for path in paths:
        moved = target.member / path.relative_to(source.member)
        if path.is_file():
            shutil.move(path, moved)  # `snap` may be on another file system
        elif path.exists():
            path.rename(moved)
    for folder in (target.snap, target.member, target.path, source.member):
        sync_directory(folder)
