"""`snapshot restore DIR --at TIME | --revision N`: restores the state that a cluster had at a time or a revision.

    folder > records of times > revision > the archives that lead there > one full archive > the usual restore

The full archive in the middle is a temporary file beside the new data directory.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from etcdkit.base.invariant import StorageError
from etcdkit.cli.etcdctl.backup.incremental import append_digest
from etcdkit.cli.etcdctl.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.flags import ParsedFlags
from etcdkit.cli.etcdutl.archive.folder import Archive, list_archives
from etcdkit.cli.etcdutl.archive.history import (
    NotArchived,
    Record,
    find_record,
    plan_restore,
    split_histories,
)
from etcdkit.cli.etcdutl.archive.replay import ArchiveReplay
from etcdkit.cli.etcdutl.archive.verify import TIMES_BUCKET, ArchiveDamaged, compact_revision_of, verify_archive
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.schema import buckets


def is_wanted(flags: ParsedFlags) -> bool:
    return flags.is_given("at") or flags.is_given("revision")


def is_incremental(path: str) -> bool:
    """Return whether a file is an incremental archive. What cannot be read is none."""
    try:
        with BoltReader(path) as reader:
            return TIMES_BUCKET in reader.bucket_names()
    except StorageError:
        return False


@contextmanager
def snapshot_at(flags: ParsedFlags) -> Iterator[Path]:
    """Print what is restored, and yield a full archive of it, which exists inside the block. Raise Exit."""
    if flags.is_given("at") and flags.is_given("revision"):
        raise Exit(BAD_ARGS, "--at and --revision cannot be set at the same time, choose one")
    folder = Path(flags.arguments[0])
    parent = os.path.dirname(os.path.abspath(flags.string("data-dir")))
    try:
        os.makedirs(parent, mode=0o700, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="etcd-restore-", dir=parent) as temporary:
            yield build_snapshot(*choose_archives(folder, flags), Path(temporary) / "snapshot.db")
    except (NotArchived, ArchiveDamaged, StorageError) as error:
        raise Exit(ERROR, str(error)) from None
    except OSError as error:
        raise Exit(ERROR, f"{error.filename}: {(error.strerror or '').lower()}") from None


def choose_archives(folder: Path, flags: ParsedFlags) -> tuple[list[Archive], int]:
    """Return the archives to read, and the revision. Raise NotArchived, OSError or StorageError."""
    archives = list_archives(folder)
    if not archives:
        raise NotArchived(f"{folder} has no archives of `etcdctl snapshot save --keep`")
    histories = split_histories(archives)
    if flags.is_given("at"):
        return choose_by_time(histories, parse_time(flags.string("at")))
    revision = flags.integer("revision")
    for history in reversed(histories[1:]):
        try:
            return plan_restore(history, revision, read_compact_revision), revision
        except NotArchived:
            continue
    return plan_restore(histories[0], revision, read_compact_revision), revision


def choose_by_time(histories: list[list[Archive]], time_ms: int) -> tuple[list[Archive], int]:
    """Return the archives to read, and the last revision that was recorded up to a time. Raise NotArchived."""
    for history in reversed(histories):
        record = find_record(read_records(history), time_ms)
        if record is not None:
            print(f"Restoring revision {record.revision}, recorded at {format_time(record.time_ms)}", flush=True)
            return plan_restore(history, record.revision, read_compact_revision), record.revision
    raise NotArchived(f"the archives begin after {format_time(time_ms)}")


def build_snapshot(archives: list[Archive], revision: int, target: Path) -> Path:
    """Write a full archive with the state at a revision. Raise ArchiveDamaged or StorageError."""
    for archive in archives:
        print(f"Reading {archive.path}", flush=True)
        try:
            verify_archive(archive.path)
        except ArchiveDamaged as error:
            raise ArchiveDamaged(f"{archive.path} is damaged: {error}") from None
    with BoltReader(archives[0].path) as base:
        rewrite_bolt(ArchiveReplay(base, archives, revision), target, {})
    append_digest(target)
    return target


def read_records(archives: list[Archive]) -> Iterator[Record]:
    """Yield what the archives know of times. The name of a full one tells one, too."""
    for archive in archives:
        if archive.is_full:
            yield Record(archive.revision, archive.time_ms)
            continue
        with BoltReader(archive.path) as reader:
            for items in reader.iterate(TIMES_BUCKET):
                for time_ms, revision in items:
                    yield Record(int.from_bytes(revision, "big"), int.from_bytes(time_ms, "big"))


def read_compact_revision(archive: Archive) -> int:
    with BoltReader(archive.path) as reader:
        return compact_revision_of(
            dict(item for items in reader.iterate(buckets.NAMES[buckets.META]) for item in items)
        )


def parse_time(text: str) -> int:
    """Return a time like 2026-01-31T12:00Z as unix time in milliseconds. Raise Exit."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise Exit(BAD_ARGS, f"invalid time {text!r}: write it as 2026-01-31T12:00Z") from None
    if time.tzinfo is None:
        raise Exit(BAD_ARGS, f"the time {text!r} has no zone: add Z for UTC, or an offset such as +02:00")
    return round(time.timestamp() * 1000)


def format_time(time_ms: int) -> str:
    return datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
