"""etcdutl snapshot usage FILE [PREFIX]: keys and bytes by prefix, and what old revisions take.

A file has its revisions in the order of time, and the tally needs them in the order of keys. SQLite sorts their names
and sizes in a temporary file, so that memory does not grow with the store.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.go.text import to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.progress_line import ProgressLine
from etcdkit.cli.common.usage_report import make_tally, print_report
from etcdkit.cli.etcdutl.database_file import check_exists
from etcdkit.cli.etcdutl.served_keys import open_keys
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.client.usage.tally import UsageReport, UsageTally
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.meta import SCHEDULED_COMPACT_REVISION
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

PROGRESS_REVISIONS: Final = 1000


def run(session: OfflineSession) -> None:
    if len(session.words) not in (1, 2):
        raise Exit(BAD_ARGS, "snapshot usage requires a file, and accepts a prefix")
    path, *prefix = session.words
    tally = make_tally(session.flags, to_bytes("".join(prefix)))
    check_exists(path)
    try:
        with closing(sqlite3.connect("")) as sorter, closing(ProgressLine()) as progress:
            report = _measure(path, session.flags.string("wal-dir"), tally, sorter, progress)
    except (DecodeError, ValueError) as error:
        raise Exit(ERROR, f"{path} has a corrupt revision: {error}") from None
    except sqlite3.OperationalError as error:
        raise Exit(ERROR, f"cannot sort the keys in a temporary file (TMPDIR says where): {error}") from None
    print_report(report, session.format, has_history=True)


def _measure(
    path: str, wal_dir: str, tally: UsageTally, sorter: sqlite3.Connection, progress: ProgressLine
) -> UsageReport:
    sorter.execute("CREATE TABLE revisions (key BLOB, size INTEGER, is_deletion INTEGER)")
    revision, count = 1, 0
    with open_keys(path, wal_dir) as reader:
        for items in reader.iterate(buckets.NAMES[buckets.KEY]):
            sorter.executemany("INSERT INTO revisions VALUES (?, ?, ?)", _describe(items, tally.prefix))
            revision = decode_revision(items[-1][0])[0]
            count += len(items)
            progress.show(f"read {count} revisions")
        for items in reader.iterate(buckets.NAMES[buckets.META]):
            # A compaction may have removed the newest revision, if that was a deletion.
            if mark := dict(items).get(SCHEDULED_COMPACT_REVISION):
                revision = max(revision, decode_revision(mark)[0])
    previous = None
    newest_first = sorter.execute("SELECT * FROM revisions ORDER BY key, rowid DESC")
    for done, (key, size, is_deletion) in enumerate(newest_first):
        tally.add(key, size, is_old=is_deletion or key == previous)
        previous = key
        if done % PROGRESS_REVISIONS == 0:
            progress.show(f"added up {done} revisions")
    return tally.report(revision)


def _describe(items: list[tuple[bytes, bytes]], prefix: bytes) -> Iterator[tuple[bytes, int, bool]]:
    for record, stored in items:
        pair = KeyValue.FromString(stored)
        if pair.key.startswith(prefix):
            yield pair.key, len(pair.key) + len(pair.value), is_tombstone(record)
