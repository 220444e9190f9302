"""Step 2: a store in the file format of LMDB 1.0 is copied into ours. The copy replaces it by one rename."""

import logging
from contextlib import closing

from etcdkit.base.log import log_info
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade import old_layout
from etcdkit.server.upgrade.old_store import LMDB_1_FORMAT, OldStoreReader, open_environment
from etcdkit.storage.backend.pages.file_format import read_format
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.schema import buckets


def is_due(data_dir: DataDir) -> bool:
    return read_format(data_dir.db) == LMDB_1_FORMAT


def count_bytes(reader: OldStoreReader) -> int:
    """Return the room that this step needs."""
    return reader.used_bytes() if read_format(reader.path) == LMDB_1_FORMAT else 0


def run(facts: Facts, log: logging.Logger) -> None:
    db = facts.data_dir.db
    old_layout.mark_without_checksums(db)
    with closing(StoreFolder(db)) as store:
        path = store.begin_version()
        try:
            with closing(StoreVersion(path, map_size=2 * db.stat().st_size)) as copy:
                with open_environment(store.path) as old, copy.env.begin(write=True) as target:
                    for name, new_db in zip(buckets.NAMES, copy.dbs, strict=True):
                        with old.begin(old.open_db(name, create=False)) as source:
                            target.cursor(new_db).putmulti(source.cursor().iternext(), append=True)
                store.finish_version(copy)
        finally:
            store.remove(path)
    log_info(log, "converted the store from the format of LMDB 1.0", path=str(db))
