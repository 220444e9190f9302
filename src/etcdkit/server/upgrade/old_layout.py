"""The files of earlier releases, and how they are recognised. No other module knows these names.

member/store/current           JSON: the NUMBER in use (`generation`), and its schema: 1 has no checksums
member/store/NUMBER/data.mdb   the store; unfinished while a file `building` is beside it
member/store/lock              a running member locks this, and not the store's file
member/store/marked            0.4: the store's ID. `snap/db` was gone when it was written, so such a file is new
member/snap/keys-are-in-store  0.4: that ID again
member/replaced-*/             a data directory with a store whose `snap` a script had replaced
member/snap/db.no-checksums    says that `db` has none yet. Before 0.5, the pointer says that
"""

import errno
import json
import os
import tempfile
import time
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Final

from etcdkit.base.disk.files import sync_directory
from etcdkit.base.disk.presence import exists, list_matching
from etcdkit.base.invariant import TooNew
from etcdkit.server.datadir.facts import DatabaseFacts, LogFacts, State
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.store_id import is_same_id, read_id_file
from etcdkit.server.upgrade.old_store import LMDB_1_FORMAT
from etcdkit.storage.backend.pages.file_format import is_lmdb, read_format
from etcdkit.storage.backend.store_version import check_schema
from etcdkit.storage.files import make_directory, storage_errors

_STORE: Final = "store"
_DATA: Final = "data.mdb"
_LOCK: Final = "lock"
_POINTER: Final = "current"
_STORE_MARK: Final = "marked"
_SNAP_MARK: Final = "keys-are-in-store"
_SCHEMA_WITHOUT_CHECKSUMS: Final = 1


def lock(data_dir: DataDir, *, with_db: bool = True) -> AbstractContextManager[None]:
    """As `DataDir.lock`, and also against a member of an earlier release whose --wal-dir is not known."""
    return data_dir.lock(with_db=with_db, more=[folder_of(data_dir) / _LOCK])


def lock_files(data_dir: DataDir) -> list[Path]:
    """Return the files that a running member of any release has locked. Raise StorageError."""
    return data_dir.lock_files([folder_of(data_dir) / _LOCK])


def choose_database(data_dir: DataDir, db: DatabaseFacts, log: LogFacts) -> DatabaseFacts:
    """Return an old store, unless `db` clearly replaces it."""
    old = find_store(data_dir)
    if old is None:
        if db.is_intact and not db.is_bolt:  # an offline command may have moved it
            db.store_id = db.store_id or _read_id(folder_of(data_dir))
        return db
    if db.state == State.ABSENT or not exists(db.path):
        return old
    if db.is_bolt:
        is_new = bool(old.store_id) or log.is_just_restored  # early releases left the file there after its import
    else:
        is_new = not old.is_intact or db.path.samefile(old.path)  # only the cleanup after the move is left
    return db if is_new else old


def find_store_file(data_dir: DataDir) -> Path | None:
    """Return the file of a store in either layout, without any lock or check: its member may be running."""
    if is_lmdb(data_dir.db):
        return data_dir.db
    with storage_errors(f"cannot read {data_dir.path}"):
        old = find_store(data_dir)
    return old.path if old else None


def find_store(data_dir: DataDir) -> DatabaseFacts | None:
    """Return the store of an earlier release, without opening it. If it is CORRUPT, its path is a guess."""
    if not is_expected(data_dir):
        return None
    folder = _find_folder(data_dir)
    files = [file for file in _list_versions(folder) if not exists(file.with_name("building"))]
    store = DatabaseFacts(path=files[-1] if files else folder / _DATA, store_id=_read_id(folder), has_checksums=True)
    try:
        schema, store.path = _read_pointer(folder)
        check_schema(store.path, schema)
    except TooNew as error:
        store.state, store.error = State.TOO_NEW, str(error)
        return store
    except ValueError as error:
        store.state, store.error = State.CORRUPT, f"{folder / _POINTER} is corrupt: {error}"
        return store if files else None
    store.state, store.has_checksums = State.INTACT, has_checksums(store.path)
    return store


def folder_of(data_dir: DataDir) -> Path:
    return data_dir.member / _STORE


def linked_store_of(data_dir: DataDir) -> Path:
    """Return where the store stays if `member/store` is another file system than `snap`."""
    return data_dir.member.resolve() / _STORE / data_dir.db.name


def has_marks(data_dir: DataDir) -> bool:
    """Return whether one of the small files is there. They outlast the move, until `clean_up`."""
    folder = folder_of(data_dir)
    return any(map(exists, (folder / _POINTER, folder / _STORE_MARK, data_dir.snap / _SNAP_MARK)))


def is_expected(data_dir: DataDir) -> bool:
    """Return whether the store should be in `member/store`, which may be a volume of its own."""
    return exists(data_dir.member / _STORE, follow_symlinks=False) or exists(data_dir.snap / _SNAP_MARK)


def find_unlinked_store(data_dir: DataDir) -> Path | None:
    """If the link `snap/db` to a store on another file system is gone, return its target, relative to `snap`."""
    file = linked_store_of(data_dir)
    if exists(data_dir.db, follow_symlinks=False) or not exists(file):
        return None
    return Path(os.path.relpath(file, data_dir.snap.resolve()))


def has_checksums(file: Path) -> bool:
    """Return whether a store in either layout must have checksums.

    Its records never decide that: corruption must not turn the verification off.
    """
    if read_format(file) == LMDB_1_FORMAT:
        return False
    if file.name == _DATA:
        with suppress(ValueError):
            return _read_pointer(file.parent.parent)[0] != _SCHEMA_WITHOUT_CHECKSUMS
    return not exists(marker_of(file))


def marker_of(file: Path) -> Path:
    return Path(f"{file}.no-checksums")


def mark_without_checksums(file: Path) -> None:
    if not exists(marker_of(file)):
        marker_of(file).touch(mode=0o600)
    sync_directory(file.parent)


def is_import_of(data_dir: DataDir, store_id: bytes) -> bool:
    """Return whether 0.4 has used this `snap`, and so its `db.imported`, with the log of `store_id`."""
    return is_same_id(read_id_file(data_dir.snap / _SNAP_MARK).store_id, store_id)


def retire_store(data_dir: DataDir) -> Path | None:
    """Keep a store that other data has replaced, for the rescue. Return its new data directory. Raise OSError."""
    folder = folder_of(data_dir)
    if not _list_versions(folder):
        return None
    prefix = time.strftime("replaced-%Y%m%dT%H%M%SZ-", time.gmtime())
    aside = DataDir(Path(tempfile.mkdtemp(prefix=prefix, dir=data_dir.member)))
    make_directory(str(aside.member))
    try:
        folder.rename(aside.member / _STORE)
    except OSError as error:
        for empty in (aside.member, aside.path):
            _remove(empty, ())
        if error.errno != errno.EBUSY:
            raise
        advice = "Unmount it, or move its files elsewhere, and start again"
        raise OSError(error.errno, f"{folder} is a mount point, and holds the replaced store. {advice}") from error
    for changed in (aside.member, data_dir.member):
        sync_directory(changed)
    return aside.path


def forget_snap(data_dir: DataDir) -> None:
    """Stop tying `snap` to a store of the old layout."""
    with suppress(FileNotFoundError):
        (data_dir.snap / _SNAP_MARK).unlink()
        sync_directory(data_dir.snap)


def clean_up(data_dir: DataDir) -> None:
    """Remove what is left after the move. A later finished version stays: it may be the only copy of some data."""
    store = find_store(data_dir)
    if store and store.is_intact and not store.path.samefile(data_dir.db):
        return  # its volume has just been mounted
    forget_snap(data_dir)
    folder = folder_of(data_dir)
    with suppress(OSError, ValueError, KeyError, TypeError):
        current = json.loads((folder / _POINTER).read_bytes())["generation"]
        for version in list_matching(folder, "[0-9]" * 8):
            if int(version.name) <= current or exists(version / "building"):
                _remove(version, (_DATA, f"{_DATA}-lock", "lock.mdb", "building"))
    _remove(folder, (_STORE_MARK, _LOCK, _POINTER))


def _remove(folder: Path, names: tuple[str, ...]) -> None:
    with suppress(OSError):  # it may be a mount point, or hold other files
        for name in names:
            (folder / name).unlink(missing_ok=True)
        folder.rmdir()


def _find_folder(data_dir: DataDir) -> Path:
    """0.4 moved the store aside if `snap` was not mounted yet. Then the one with the ID of `snap` is the right one."""
    wanted = read_id_file(data_dir.snap / _SNAP_MARK).store_id
    replaced = [aside / "member" / _STORE for aside in reversed(list_matching(data_dir.member, "replaced-*"))]
    folders = [data_dir.member / _STORE, *replaced]
    return next((folder for folder in folders if wanted and is_same_id(wanted, _read_id(folder))), folders[0])


def _list_versions(folder: Path) -> list[Path]:
    return [version / _DATA for version in list_matching(folder, "[0-9]*") if exists(version / _DATA)]


def _read_id(folder: Path) -> bytes:
    return read_id_file(folder / _STORE_MARK).store_id


def _read_pointer(folder: Path) -> tuple[int, Path]:
    """Return the schema and the file. Raise ValueError if the pointer is lost or wrong."""
    with storage_errors(f"cannot read {folder / _POINTER}"):
        if not exists(folder / _POINTER):
            raise ValueError("it is missing")
        fields = json.loads((folder / _POINTER).read_bytes())
    match fields:
        case {"schema": int(schema), "generation": int(number)} if schema > 0:
            file = folder / f"{number:08d}" / _DATA
            if exists(file):
                return schema, file
    raise ValueError("it names no version that exists")
