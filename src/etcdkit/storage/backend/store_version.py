"""Versions of a store (`StoreVersion`): each is one LMDB file.

    db                 the current version; flocked while a process has it open, as upstream's file is
    db-lock            LMDB's table of readers; it has no data
    db.tmp.<random>    a version that is being built, with its own `-lock`

An operation that replaces the whole content (defragmentation, a received snapshot, import of a bbolt file) builds a new
version beside the current one, syncs it, and renames it over that. So a crash leaves one complete version, and the next
open removes the unfinished ones. If `db` is a symbolic link, all this happens beside its target.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import lmdb

from etcdkit.base.disk.files import sync_directory
from etcdkit.base.disk.presence import exists, list_matching
from etcdkit.base.host import system
from etcdkit.base.invariant import InUse, StorageError, TooNew
from etcdkit.storage.backend.bolt_cover import maybe_write_cover
from etcdkit.storage.backend.checksums.blocks import DATABASE, ID_KEY, SCHEMA_KEY, decode_schema, items_of_empty_store
from etcdkit.storage.backend.damage import LMDB_DAMAGE, StoreDamaged
from etcdkit.storage.backend.map_size import (
    MAP_BYTES,
    NO_ADDRESSES_HINT,
    choose_map_bytes,
    fits,
    has_room,
    is_nearly_full,
)
from etcdkit.storage.backend.pages.file_format import OWN_ENGINE, OWN_FORMAT, check_format, is_lmdb, read_format
from etcdkit.storage.backend.pages.page_check import check_pages
from etcdkit.storage.backend.pages.page_file import PageFile
from etcdkit.storage.backend.pages.slack import Slack
from etcdkit.storage.backend.pages.wholeness import check_whole
from etcdkit.storage.backend.prefetch import Prefetcher
from etcdkit.storage.file_system import IS_LOCKED, lock_error, mapping_hint
from etcdkit.storage.files import make_directory, preallocate, remove_in_steps, storage_errors
from etcdkit.storage.maintenance_rules import check_copy
from etcdkit.storage.schema import buckets

SCHEMA_VERSION: Final = 2
# Below a member's directory.
STORE_FILE: Final = "snap/db"
# LMDB's default. Every process and every read transaction takes one slot.
READERS_MAX: Final = 126
# The size of LMDB's lock file: a header, and 64 bytes for each reader.
LOCK_FILE_BYTES: Final = 128 + 64 * READERS_MAX


class StoreVersion:
    """An open LMDB environment with one named database per bucket, and one for the checksums."""

    def __init__(
        self,
        path: Path,
        *,
        map_size: int = MAP_BYTES,
        readonly: bool = False,
        is_shared: bool = True,
        is_serving: bool = False,
    ) -> None:
        """Open `path`. Without `is_shared` no file is changed, not even LMDB's lock: nothing else may have it open.

        `map_size` is a wish, see map_size.py. A reader maps only the file.

        A version that `is_serving` clients may be mapped for random access (prefetch.py). The others are read as a
        whole, partly by LMDB itself, so they always keep the kernel's read-ahead.
        """
        self.path = path
        self.pins = 0  # Read transactions besides the backend's own; a replaced version is closed when there are none.
        self.damage: StoreDamaged | None = None  # The first that any reader found. Backend.poll raises it again.
        # The totals that a new transaction may see: those of the last commit, and of the one in flight.
        self.expected_totals: list[bytes] = []
        check_format(path)
        file_bytes = path.stat().st_size if exists(path) else 0
        self._map_bytes = max(file_bytes, 1) if readonly else choose_map_bytes(file_bytes, map_size)
        with lmdb_errors(path):
            if not readonly:
                _allocate_lock_file(_lock_file_of(path))
            self.env = lmdb.open(
                os.fsencode(path),  # lmdb refuses a str with surrogate escapes
                subdir=False,
                lib_version=OWN_ENGINE,
                map_size=self._map_bytes,
                max_dbs=buckets.COUNT + 1,
                max_readers=READERS_MAX,
                mode=0o600,
                readonly=readonly,
                lock=is_shared,
            )
            try:
                self._open_databases(is_new=not file_bytes)
                self.pages = PageFile(path)  # later, the path may name another version
                self.slack = Slack(self.pages)
                self.prefetcher = Prefetcher(self.pages, is_enabled=is_serving and system.IS_LINUX)
            except BaseException:
                self.env.close()
                raise

    def _open_databases(self, *, is_new: bool) -> None:
        self.checksums_db: Any = self.env.open_db(DATABASE, create=is_new)
        if is_new:
            with self.env.begin(write=True) as txn:
                txn.cursor(self.checksums_db).putmulti(items_of_empty_store())
        check_schema(self.path, decode_schema(self.read_note(SCHEMA_KEY)) or SCHEMA_VERSION)
        self.dbs = tuple([self.env.open_db(name, create=is_new) for name in buckets.NAMES])

    def read_note(self, key: bytes) -> bytes:
        """Return a record about the store itself (blocks.py); empty if it has none."""
        with self.env.begin() as txn:
            return bytes(txn.get(key, b"", self.checksums_db))

    def write_id(self, store_id: bytes) -> None:
        """Commit the ID that ties the store to its log."""
        if self.read_note(ID_KEY) != store_id:
            with self.env.begin(write=True) as txn:
                txn.put(ID_KEY, store_id, db=self.checksums_db)

    def damaged(self, what: str) -> StoreDamaged:
        """Return the error to raise. It is kept, so that the member stops even if a caller swallows it."""
        if self.damage is None:
            self.damage = StoreDamaged(self.path, what)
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
        return int(2 * stats[0]["psize"]) + sum(map(database_bytes, stats)) + self.checksum_bytes(txn)

    def packed_bytes(self, txn: Any) -> int:
        """Return the estimated size after a defragmentation."""
        return self.used_bytes(txn) - self.slack.size_bytes(txn)

    def oldest_reader(self) -> int:
        """Return the number of the oldest commit that any process reads. One must be reading."""
        # A table of process, thread and commit. A slot without a transaction has "-".
        commits = [line.split()[-1] for line in self.env.readers().splitlines()]
        return min(int(commit) for commit in commits if commit.isdigit())

    def checksum_bytes(self, txn: Any) -> int:
        """Return the size of the pages that hold checksums in `txn`."""
        return database_bytes(txn.stat(self.checksums_db))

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
        self.prefetcher.on_new_map()

    def close(self) -> None:
        """Close the environment. No transaction may be open."""
        self.pages.close()
        self.env.close()


class StoreFolder:
    """The current version of a store, which is locked while this is open, and the place for new ones."""

    def __init__(self, file: Path, *, readonly: bool = False, is_checked: bool = False) -> None:
        """With `readonly` nothing is changed. `is_checked`: the caller has just checked the file's pages."""
        self._is_checked = is_checked
        self._store_id = b""
        self._lock: int | None = None
        with storage_errors(f"cannot open the store {file}"):
            self.path = file.parent / file.readlink() if file.is_symlink() else file
            self.directory = self.path.parent
            if readonly or file.is_symlink() or exists(file):
                # The import of a bbolt file reads it with a shared lock of its own.
                self._lock = _take_lock(self.path, is_shared=readonly or not is_lmdb(self.path))
            elif not exists(self.directory):
                make_directory(os.fspath(self.directory))
            if not readonly:
                for unfinished in list_matching(self.directory, f"{self.path.name}.tmp.*"):
                    self.remove(unfinished)

    def close(self) -> None:
        """Release the lock."""
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    def check_current(self) -> None:
        """Raise StoreDamaged if LMDB cannot safely open the current version."""
        if not self._is_checked and read_format(self.path) == OWN_FORMAT:
            check_whole(self.path)
            check_pages(self.path)

    def open_current(self, map_size: int, *, is_serving: bool = False) -> StoreVersion:
        """Open the current version for writing. Make it if there is none."""
        if not exists(self.path):
            return self._make_current(map_size, is_serving)
        self.check_current()
        version = StoreVersion(self.path, map_size=map_size, is_serving=is_serving)
        try:
            with storage_errors(f"cannot open the store {self.path}"):
                if maybe_write_cover(self.path):
                    sync_file(self.path)
        except BaseException:
            version.close()
            raise
        self._store_id = version.read_note(ID_KEY)
        return version

    def _make_current(self, map_size: int, is_serving: bool) -> StoreVersion:
        version = StoreVersion(self.begin_version(), map_size=map_size, is_serving=is_serving)
        try:
            self.finish_version(version)
        except BaseException:
            version.close()
            raise
        return version

    def begin_version(self) -> Path:
        """Return the path for a new version. It is never used again: LMDB must not open a path twice in a process."""
        return self.directory / f"{self.path.name}.tmp.{os.urandom(8).hex()}"

    def link_version(self, file: Path) -> Path:
        """Make an unfinished version of a received store, without a copy if possible. The caller verifies its records.

        Raise OSError or StoreDamaged; then nothing is left.
        """
        check_whole(file)
        check_pages(file)
        path = self.begin_version()
        with suppress(OSError):  # another file system, or one without hard links
            os.link(file, path)
            return path
        import shutil  # with its compression modules, it would be a tenth of the imports of a child process

        size = file.stat().st_size
        check_copy(self.directory, store_bytes=size, missing_bytes=size)
        try:
            shutil.copyfile(file, path)
        except BaseException:
            self.remove(path)
            raise
        return path

    def finish_version(self, version: StoreVersion) -> None:
        """Make a completely built version the current one, durably. No other process may be opening the store."""
        version.write_id(self._store_id)  # a peer's file has the peer's
        version.path.chmod(0o600)
        maybe_write_cover(version.path)
        sync_file(version.path)
        lock = _take_lock(version.path, is_shared=False)
        try:
            # First, because after a crash, a child process may keep the old table of readers alive.
            _lock_file_of(version.path).rename(_lock_file_of(self.path))
            version.path.rename(self.path)
        except BaseException:
            os.close(lock)
            raise
        self.close()
        self._lock, version.path = lock, self.path
        sync_directory(self.directory)

    def remove(self, path: Path) -> None:
        """Remove an unfinished version."""
        assert path != self.path
        with suppress(OSError):
            remove_in_steps(os.fspath(path))
            _lock_file_of(path).unlink(missing_ok=True)


def check_schema(file: Path, schema: int) -> None:
    if schema > SCHEMA_VERSION:
        raise TooNew(
            f"the store {file} has schema version {schema}, this program knows {SCHEMA_VERSION}: "
            "start the release of etcdkit that wrote it"
        )


@contextmanager
def lmdb_errors(file: Path, action: str = "open") -> Iterator[None]:
    """Raise the errors of LMDB and of the system as StorageError, and those about the content as StoreDamaged."""
    try:
        yield
    except LMDB_DAMAGE as error:
        raise StoreDamaged(file, f"cannot {action} the store: {error}") from error
    except lmdb.MemoryError as error:
        raise StorageError(f"cannot {action} the store {file}: {error}: {NO_ADDRESSES_HINT}") from error
    except lmdb.Error as error:
        raise StorageError(f"cannot {action} the store {file}: {error}{mapping_hint(error)}") from error
    except OSError as error:
        raise StorageError(f"cannot {action} the store {file}: {error}") from error


def _lock_file_of(file: Path) -> Path:
    return Path(f"{file}-lock")


def _take_lock(file: Path, *, is_shared: bool) -> int:
    descriptor = os.open(file, (os.O_RDONLY if is_shared else os.O_RDWR) | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno not in IS_LOCKED:
            os.close(descriptor)
            raise lock_error(file, error) from error
    else:
        with suppress(OSError):
            if os.path.samestat(os.fstat(descriptor), file.stat()):  # else its owner has just replaced it
                return descriptor
    os.close(descriptor)
    raise InUse(f"the store {file} is in use by another process")


def database_bytes(stat: Any) -> int:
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
