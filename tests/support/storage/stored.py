"""What a member's folder holds, read without the member's help."""

import re
from contextlib import closing
from itertools import chain
from pathlib import Path

import lmdb

from etcdkit.base.log import silent_logger
from etcdkit.pb.raft_values import Snapshot
from etcdkit.server.datadir.offline import open_file
from etcdkit.server.upgrade.add_checksums import add_checksums
from etcdkit.server.upgrade.old_layout import has_checksums, mark_without_checksums
from etcdkit.server.upgrade.old_store import open_environment
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.checksums.blocks import SCHEMA_KEY, checksum_of
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.bolt.import_bolt import build_version
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.snap.snapshotter import decode_snapshot_file


def open_without_checksums(member):
    """Open a new store whose checksums count for nothing, like those of an interrupted upgrade."""
    backend = Backend.open(member)
    mark_without_checksums(member / "snap/db")
    return backend


def write_old_store(file, content, *, lmdb_version=0):
    """Write {bucket: stored items} as releases up to 0.3.0 did."""
    with lmdb.open(
        str(file), subdir=False, max_dbs=buckets.COUNT, map_size=1 << 30, lock=False, lib_version=lmdb_version
    ) as env:
        for bucket, name in enumerate(buckets.NAMES):
            with env.begin(env.open_db(name), write=True) as txn:
                txn.cursor().putmulti(content.get(bucket, ()), append=True)


def rewrite_as_old(file, *, lmdb_version=0):
    with open_environment(file) as env:
        dbs = [env.open_db(name, create=False) for name in buckets.NAMES]
        with env.begin() as txn:
            content = {bucket: list(txn.cursor(db)) for bucket, db in enumerate(dbs)}
    file.unlink()
    write_old_store(file, content, lmdb_version=lmdb_version)


def change_in_place(path, old, new):
    """Overwrite each `old` in a file, and nothing else: a process may have it mapped."""
    with path.open("r+b") as file:
        places = [found.start() for found in re.finditer(re.escape(old), file.read())]
        assert places and len(old) == len(new)
        for place in places:
            file.seek(place)
            file.write(new)


def empty_key_in_place(path, key):
    """Give a record a key of length 0, as a zeroed sector does. LMDB stores the length right before the key."""
    change_in_place(path, len(key).to_bytes(2, "little") + key, bytes(2) + key)


def newest_snapshot(directory: Path | str) -> Snapshot:
    """Return the content of the newest `.snap` file, noted in the WAL or not."""
    return decode_snapshot_file(max(Path(directory).glob("*.snap")).read_bytes())


def import_bolt(path, member):
    with closing(StoreFolder(member / "snap/db")) as store, closing(StoreVersion(build_version(store, path))) as new:
        store.finish_version(new)


def open_or_import(member):
    """Open `snap/db` in either format, without the checks of a start."""
    if not is_lmdb(member / "snap/db"):
        import_bolt(member / "snap/db", member)
    return Backend.open(member)


def open_migrated(member):
    """Add checksums as a start does, and open the store."""
    if not has_checksums(member / "snap/db"):
        add_checksums(member / "snap/db", silent_logger())
    return Backend.open(member)


def read_consistent_index(path):
    with open_file(Path(path)) as reader:
        return meta.decode_u64(dict(chain.from_iterable(reader.iterate(b"meta"))).get(meta.CONSISTENT_INDEX))


def write_schema(db, number):
    """Mark a store as a later release would."""
    value = number.to_bytes(4, "little")
    with closing(StoreVersion(db)) as version, version.env.begin(write=True) as txn:
        txn.put(SCHEMA_KEY, value + checksum_of(SCHEMA_KEY, value), db=version.checksums_db)
