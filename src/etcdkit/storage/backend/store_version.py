"""Versions of a store (`StoreVersion`): each is one LMDB environment, and a pointer file names the current one.

    <store>/current           JSON: version of the schema, number (`generation`), origin; fsynced, atomically renamed
    <store>/lock              flocked while a process has the store open
    <store>/<number>/         data.mdb, lock.mdb; while it is being built also a file `building`

An operation that replaces the whole content (defragmentation, a received snapshot, import of a bbolt file) builds a new
version beside the current one and then moves the pointer. These rules make a crash harmless at any moment:

  * A version has the file `building` until the pointer names it. Its data is synced before the pointer moves.
  * Open removes unfinished versions and older ones. Without a pointer only unfinished versions may exist: if there
    is a finished one, the pointer file was lost, and open refuses the store.
  * LMDB must not open one path twice in a process: every version gets a new number.
"""

from __future__ import annotations

import fcntl
import json
import os
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

import lmdb

from etcdkit.base import system
from etcdkit.base.disk_space import check_room, reserve_for
from etcdkit.base.files import sync_directory, write_atomically
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.checksums.blocks import DATABASE, items_of_empty_store
from etcdkit.storage.backend.damage import LMDB_DAMAGE, StoreDamaged
from etcdkit.storage.backend.map_size import (
    MAP_BYTES,
    NO_ADDRESSES_HINT,
    choose_map_bytes,
    fits,
    has_room,
    is_nearly_full,
)
from etcdkit.storage.backend.pages.file_format import ENGINES, OWN_FORMAT, read_format
from etcdkit.storage.backend.pages.page_check import check_pages
from etcdkit.storage.backend.pages.wholeness import check_whole
from etcdkit.storage.rescue_command import rescue_hint
from etcdkit.storage.schema import buckets
from etcdkit.storage.wal.files import preallocate

SCHEMA_VERSION: Final = 2
# That of releases up to 0.3.0; see migration.py.
SCHEMA_WITHOUT_CHECKSUMS: Final = 1
# LMDB's default. Every process and every read transaction takes one slot.
READERS_MAX: Final = 126
# The size of LMDB's lock file: a header, and 64 bytes for each reader.
LOCK_FILE_BYTES: Final = 128 + 64 * READERS_MAX

_POINTER: Final = "current"
_BUILDING: Final = "building"


class StoreVersion:
    """An open LMDB environment with one named database per bucket, and one for the checksums."""

    def __init__(
        self,
        path: Path,
        *,
        map_size: int = MAP_BYTES,
        readonly: bool = False,
        is_shared: bool = True,
        has_checksums: bool = True,
    ) -> None:
        """Open `path`. Without `is_shared` no file is changed, not even LMDB's lock: nothing else may have it open.

        `map_size` is a wish, see map_size.py. A reader maps only the file. `has_checksums` comes from the pointer,
        never from the file: damage must not turn the verification off.
        """
        self.path = path
        self.pins = 0  # Read transactions besides the backend's own; a replaced version is closed when there are none.
        self.number = int(path.name)
        self.damage: StoreDamaged | None = None  # The first that any reader found. Backend.poll raises it again.
        # The totals that a new transaction may see: those of the last commit, and of the one in flight.
        self.expected_totals: list[bytes] = []
        self.checksums_db: Any = None
        data = path / "data.mdb"
        file_format = read_format(data)
        if file_format not in ENGINES:
            raise StorageError(f"{data} has LMDB's file format {file_format}, which this program does not read")
        file_bytes = data.stat().st_size if data.exists() else 0
        self._map_bytes = max(file_bytes, 1) if readonly else choose_map_bytes(file_bytes, map_size)
        try:
            if not readonly:
                _allocate_lock_file(path / "lock.mdb")
            self.env = lmdb.open(
                os.fspath(path),
                lib_version=ENGINES[file_format],
                map_size=self._map_bytes,
                max_dbs=buckets.COUNT + 1,
                max_readers=READERS_MAX,
                mode=0o600,
                readonly=readonly,
                lock=is_shared,
            )
            try:
                self._open_databases(is_new=not file_bytes, has_checksums=has_checksums)
            except BaseException:
                self.env.close()
                raise
        except LMDB_DAMAGE as error:
            raise self.damaged(f"cannot open the store: {error}") from error
        except lmdb.MemoryError as error:
            raise StorageError(f"cannot open the store {path}: {error}: {NO_ADDRESSES_HINT}") from error
        except (lmdb.Error, OSError) as error:
            raise StorageError(f"cannot open the store {path}: {error}") from error

    def _open_databases(self, *, is_new: bool, has_checksums: bool) -> None:
        self.dbs = tuple([self.env.open_db(name, create=is_new) for name in buckets.NAMES])
        if has_checksums:
            self.checksums_db = self.env.open_db(DATABASE, create=is_new)
            if is_new:
                with self.env.begin(write=True) as txn:
                    txn.cursor(self.checksums_db).putmulti(items_of_empty_store())

    @property
    def has_checksums(self) -> bool:
        return self.checksums_db is not None

    def damaged(self, what: str) -> StoreDamaged:
        """Return the error to raise. It is kept, so that the member stops even if a caller swallows it."""
        if self.damage is None:
            self.damage = StoreDamaged(self.path / "data.mdb", what)
        return self.damage

    def confirm_commit(self) -> None:
        """The commit in flight is on disk: from now on, the state before it is outdated."""
        del self.expected_totals[:-1]

    def file_bytes(self) -> int:
        """Return the size of the file after the latest commit of any process, also if the file was removed."""
        return int((self.env.info()["last_pgno"] + 1) * self.env.stat()["psize"])

    def used_bytes(self, txn: Any) -> int:
        """Return the size of the pages that hold data in `txn`: all databases, and the two meta pages."""
        stats = [self.env.stat(), *[txn.stat(db) for db in self.dbs]]
        return int(2 * stats[0]["psize"]) + sum(map(_database_bytes, stats)) + self.checksum_bytes(txn)

    def checksum_bytes(self, txn: Any) -> int:
        """Return the size of the pages that hold checksums in `txn`."""
        return _database_bytes(txn.stat(self.checksums_db)) if self.has_checksums else 0

    def find_larger_map(self, file_bytes: int) -> int | None:
        """Return the size to which the map should grow for such a file; None if it need not, or cannot."""
        if not is_nearly_full(file_bytes, self._map_bytes):
            return None
        size = choose_map_bytes(file_bytes, 0)
        # If LMDB cannot make the new map, it has lost the old one too.
        return size if size > self._map_bytes and fits(size) else None

    def has_room(self, file_bytes: int) -> bool:
        """Return whether the map takes the next commits without growing."""
        return has_room(file_bytes, self._map_bytes)

    def resize_map(self, size: int) -> None:
        """Replace the map. No transaction may be open."""
        assert not self.pins
        self.env.set_mapsize(size)
        self._map_bytes = size

    def close(self) -> None:
        """Close the environment. No transaction may be open."""
        self.env.close()


class StoreFolder:
    """The directory that holds the store versions; locked while open. With `readonly` nothing in it is changed."""

    def __init__(self, directory: Path, *, readonly: bool = False) -> None:
        self.directory = directory
        self._is_readonly = readonly
        try:
            if not readonly and not directory.exists():
                directory.mkdir(mode=0o700, parents=True)
                sync_directory(directory.parent)
            flags = os.O_RDONLY if readonly else os.O_RDWR | os.O_CREAT
            self._lock = os.open(directory / "lock", flags | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise StorageError(f"cannot open the store {directory}: {error}") from error
        try:
            fcntl.flock(self._lock, (fcntl.LOCK_SH if readonly else fcntl.LOCK_EX) | fcntl.LOCK_NB)
        except OSError as error:
            os.close(self._lock)
            raise StorageError(f"the store {directory} is in use by another process") from error

    def close(self) -> None:
        """Release the lock."""
        os.close(self._lock)

    def find_current(self) -> Path | None:
        """Return the current version, or None in a new store; remove what crashes left behind."""
        number = self._read_pointer()
        # Before anything is removed: if the pointer is damaged, another version has the data.
        if number is not None and not (self._path(number) / "data.mdb").exists():
            hint = rescue_hint(self.directory)
            raise StorageError(f"the store {self.directory} points to version {number}, which is missing. {hint}")
        for path in self._versions():
            if int(path.name) == number:
                continue
            # An empty folder is unfinished, too: a crash came before it got its mark.
            if number is None and any(path.iterdir()) and not (path / _BUILDING).exists():
                raise StorageError(
                    f"the store {self.directory} has the version {path.name} but its pointer file "
                    f"{_POINTER!r} is missing. {rescue_hint(self.directory)}"
                )
            # We leave only older versions and unfinished ones behind. Any other may be the only copy of some data.
            is_left_over = number is None or int(path.name) < number or (path / _BUILDING).exists()
            if not self._is_readonly and (is_left_over or not any(path.iterdir())):
                self.remove(path)
        if number is None:
            return None
        current = self._path(number)
        if read_format(current / "data.mdb") == OWN_FORMAT:
            check_whole(current / "data.mdb")
            check_pages(current / "data.mdb")
        if not self._is_readonly:
            (current / _BUILDING).unlink(missing_ok=True)
        return current

    def open_current(self, map_size: int) -> StoreVersion:
        """Open the current version for writing. Make it if there is none, convert it if it has another format."""
        path = self.find_current()
        if path is None:
            return self._make_current(None, map_size)
        if read_format(path / "data.mdb") == OWN_FORMAT:
            return StoreVersion(path, map_size=map_size, has_checksums=expects_checksums(self.directory))
        with closing(StoreVersion(path, readonly=True, has_checksums=False)) as old:
            version = self._make_current(old, max(map_size, 2 * (path / "data.mdb").stat().st_size))
        self.remove(path)
        return version

    def _make_current(self, old: StoreVersion | None, map_size: int) -> StoreVersion:
        """Make a new current version with the items of `old`, which is of an earlier release and has no checksums."""
        if old is not None:
            self._check_room_for_copy(old)
        version = StoreVersion(self.begin_version(), map_size=map_size, has_checksums=old is None)
        try:
            if old is not None:
                with old.env.begin() as source, version.env.begin(write=True) as target:
                    for old_db, new_db in zip(old.dbs, version.dbs, strict=True):
                        target.cursor(new_db).putmulti(source.cursor(old_db).iternext(), append=True)
            self.finish_version(version.path, origin="new" if old is None else "conversion", has_checksums=old is None)
        except BaseException:
            version.close()
            raise
        return version

    def begin_version(self) -> Path:
        """Make the folder of a new version, marked as unfinished."""
        number = (self._read_pointer() or 0) + 1
        while (path := self._path(number)).exists():
            number += 1
        path.mkdir(mode=0o700)
        (path / _BUILDING).touch(mode=0o600)
        sync_directory(path)
        sync_directory(self.directory)
        return path

    def copy_version(self, old: StoreVersion) -> Path:
        """Make a compact copy of `old`, as an unfinished version. The caller verifies it.

        Raise OSError, lmdb.Error or StoreDamaged; then nothing is left.
        """
        self._check_room_for_copy(old)
        path = self.begin_version()
        try:
            old.env.copy(str(path), compact=True)
        except BaseException as error:
            self.remove(path)
            if isinstance(error, LMDB_DAMAGE):
                raise old.damaged(str(error)) from error
            raise
        return path

    def _check_room_for_copy(self, old: StoreVersion) -> None:
        with old.env.begin() as txn:
            size = old.used_bytes(txn)
        check_room(self.directory, size, reserve_bytes=reserve_for(size))

    def finish_version(self, path: Path, *, origin: str, has_checksums: bool = True) -> None:
        """Make a completely built version the current one. This syncs its files."""
        sync_file(path / "data.mdb")
        sync_directory(path)
        self.write_pointer(path, origin=origin, has_checksums=has_checksums)
        (path / _BUILDING).unlink()

    def write_pointer(self, path: Path, *, origin: str, has_checksums: bool = True) -> None:
        """Name the current version and its schema. Its files must be synced."""
        schema = SCHEMA_VERSION if has_checksums else SCHEMA_WITHOUT_CHECKSUMS
        pointer = {"schema": schema, "generation": int(path.name), "origin": origin}
        write_atomically(self.directory / _POINTER, json.dumps(pointer).encode() + b"\n")

    def remove(self, path: Path) -> None:
        """Remove a version that is not the current one. Files that we did not make stay."""
        with suppress(OSError):
            for name in ("data.mdb", "lock.mdb", _BUILDING):
                (path / name).unlink(missing_ok=True)
            path.rmdir()

    def _path(self, number: int) -> Path:
        return self.directory / f"{number:08d}"

    def _versions(self) -> list[Path]:
        return sorted(path for path in self.directory.iterdir() if path.name.isdecimal() and path.is_dir())

    def _read_pointer_fields(self) -> dict[str, Any] | None:
        try:
            text = (self.directory / _POINTER).read_bytes()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise StorageError(f"cannot read the pointer of the store {self.directory}: {error}") from error
        try:
            fields = json.loads(text)
        except ValueError as error:
            raise self._unreadable_pointer(str(error)) from error
        if not isinstance(fields, dict):
            raise self._unreadable_pointer(repr(text))
        return fields

    def _unreadable_pointer(self, reason: str) -> StorageError:
        hint = rescue_hint(self.directory)
        return StorageError(f"the pointer of the store {self.directory} is not readable: {reason}. {hint}")

    def _read_pointer(self) -> int | None:
        fields = self._read_pointer_fields()
        if fields is None:
            return None
        schema, number = fields.get("schema"), fields.get("generation")
        if not isinstance(schema, int) or schema < 1:
            raise self._unreadable_pointer(f"it names no schema: {schema!r}")
        if schema > SCHEMA_VERSION:
            raise StorageError(
                f"the store {self.directory} has schema version {schema}, this program knows {SCHEMA_VERSION}: "
                "it was written by another version of etcdkit"
            )
        if not isinstance(number, int) or number < 1:
            raise self._unreadable_pointer(f"it names no version: {number!r}")
        return number


def expects_checksums(store: Path) -> bool:
    """Return whether the current version of a store must have checksums: unless its pointer clearly says no."""
    try:
        return bool(json.loads((store / _POINTER).read_bytes())["schema"] != SCHEMA_WITHOUT_CHECKSUMS)
    except (OSError, ValueError, KeyError, TypeError):
        return True


def _database_bytes(stat: Any) -> int:
    return int((stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"]) * stat["psize"])


def _allocate_lock_file(path: Path) -> None:
    """Give LMDB's lock file its blocks. LMDB only maps it, and on a full disk a write to the map is a SIGBUS."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        preallocate(descriptor, LOCK_FILE_BYTES)
    finally:
        os.close(descriptor)


def sync_file(path: Path) -> None:
    """fsync a file that was written through another descriptor."""
    descriptor = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    try:
        system.fsync(descriptor)
    finally:
        os.close(descriptor)
