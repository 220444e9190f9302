"""etcdutl defrag --data-dir: frees unused space while the member is stopped. `etcdctl defrag --data-dir` uses it, too.

The database keeps its format and its place, so the program that wrote it can still open it.
"""

import os
import time
from collections.abc import Callable
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

from etcdkit.base.go.text import human_bytes
from etcdkit.cli.common.output import print_error
from etcdkit.cli.common.zap import console_line
from etcdkit.cli.etcdutl.database_file import wait_for_lock
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import get_database_to_rewrite, rewriting_database
from etcdkit.server.upgrade.old_layout import find_store_file, lock_files
from etcdkit.storage.backend.offline import StoreSize, defragment_store
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import defragment_bolt

WAITING: Final = (
    'waiting for etcd to close and release its lock on "{}". To defrag a running etcd instance, omit --data-dir.\n'
)


def run(session: OfflineSession) -> None:
    defragment(session.flags.string("data-dir"), session.lock_seconds or inf)


def defragment(data_dir: str, lock_seconds: float = inf) -> None:
    """Defragment the database of a data directory; wait if a member has it open."""
    directory = DataDir(Path(data_dir))
    for lock in lock_files(directory) if find_store_file(directory) else [directory.db]:
        wait_for_lock(str(lock), lock_seconds, lambda: print_error(WAITING.format(directory.db)))
    with rewriting_database(directory, print_error):
        database = get_database_to_rewrite(directory)
        work = _defragment_bolt if database.is_bolt else partial(defragment_store, is_checked=True)
        _run(os.path.normpath(database.path), work)


def _defragment_bolt(path: Path, on_begin: Callable[[StoreSize], None]) -> StoreSize:
    with BoltReader(path) as reader:
        on_begin(StoreSize(reader.size_bytes(), reader.used_bytes()))
        size = defragment_bolt(reader, path)
    return StoreSize(size, size)


def _run(path: str, work: Callable[[Path, Callable[[StoreSize], None]], StoreSize]) -> None:
    began = time.monotonic()
    before: list[StoreSize] = []

    def on_begin(size: StoreSize) -> None:
        before.append(size)
        _log("defragmenting", 481, {"path": path, **_size_fields(size)})

    after = work(Path(path), on_begin)
    took = round(time.monotonic() - began, 9)
    _log("finished defragmenting directory", 539, {"path": path, **_size_fields(after, before[0]), "took": took})


def _size_fields(size: StoreSize, before: StoreSize | None = None) -> dict[str, object]:
    fields: dict[str, object] = {}
    for name, part in (("current-db-size", "total"), ("current-db-size-in-use", "used")):
        now = getattr(size, part)
        if before:
            fields[f"{name}-bytes-diff"] = now - getattr(before, part)
        fields |= {f"{name}-bytes": now, name: human_bytes(now)}
    return fields


def _log(message: str, line: int, fields: dict[str, object]) -> None:
    print_error(console_line("info", message, caller=f"backend/backend.go:{line}", fields=fields))
