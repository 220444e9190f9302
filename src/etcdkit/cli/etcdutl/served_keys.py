"""Opens the keys of a file, or those that a start would serve from a data directory."""

# A snapshot file does not need the state machine.
__lazy_modules__ = ["etcdkit.server.repair.log_replay", "etcdkit.server.repair.rescue"]

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from etcdkit.cli.common.output import print_error
from etcdkit.cli.etcdutl.database_file import warn_of_later_requests
from etcdkit.server.datadir.decide import refuse_missing_log
from etcdkit.server.datadir.inspect import open_reader
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import get_database, open_file
from etcdkit.server.repair.log_replay import changes_database
from etcdkit.server.repair.rescue import rescue
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.storage.bolt.rewrite import Source


@contextmanager
def open_keys(path: str, wal_dir: str = "") -> Iterator[Source]:
    """Raise StorageError. After a crash, the last entries of the log are applied to a temporary copy."""
    if not Path(path).is_dir():
        with open_file(Path(path)) as reader:
            yield reader
        warn_of_later_requests(path, wal_dir)  # only now: LMDB must not open a file twice in a process
        return
    data_dir = DataDir.from_flags(path, wal_dir)
    facts = inspect(data_dir)
    database = get_database(facts)
    if not facts.log.is_intact:
        if wal_dir:
            raise refuse_missing_log(facts)
        print_error(f"Warning: {data_dir.wal} has no log, so the last writes may be missing. Name it with --wal-dir.\n")
    if any(changes_database(entry) for entry in facts.log.entries if entry.index > database.index):
        get_database(inspect(data_dir, verify=True))  # the rescue would read past corruption
        with rescue(data_dir, Path(tempfile.gettempdir(), "etcdutl"), apply_uncertain=True) as rescued:
            yield rescued.database
    else:
        with open_reader(database) as reader:
            yield reader
