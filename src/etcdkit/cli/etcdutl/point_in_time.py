"""`snapshot restore DIR --at TIME | --revision N | --history N`: restores a state that a cluster had.

    folder > one history > a revision > the archives that lead there > one full archive > the usual restore

Rules
  * If the flags can mean two histories, or a time that the archives do not cover, nothing is restored.
  * What is uncertain about the result is printed as a warning.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdutl.archive.folder import Archive, append_digest, list_archives
from etcdkit.cli.etcdutl.archive.history import (
    History,
    NotArchived,
    find_record,
    first_revision,
    last_revision,
    plan_restore,
)
from etcdkit.cli.etcdutl.archive.key_state import read_fingerprints, read_state
from etcdkit.cli.etcdutl.archive.lineage import read_compact_revision, read_histories
from etcdkit.cli.etcdutl.archive.overview import describe_history
from etcdkit.cli.etcdutl.archive.replay import ENDED_LEASE_SECONDS, ArchiveReplay
from etcdkit.cli.etcdutl.archive.timeline import check_is_covered, describe_doubt, format_time, read_noted, read_records
from etcdkit.cli.etcdutl.archive.verify import TIMES_BUCKET, ArchiveDamaged, verify_archive
from etcdkit.cli.etcdutl.session import print_error
from etcdkit.cli.etcdutl.table_archive import POINT_FLAGS
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt

STILL_RUNNING: Final = "An archiver that still runs saves what it has seen since when it is stopped"


class RestorePoint(NamedTuple):
    """The revision of a history that is to be restored."""

    history: History
    revision: int


def is_wanted(flags: ParsedFlags) -> bool:
    return any(flags.is_given(flag.name) for flag in POINT_FLAGS)


def check_is_whole(path: str) -> None:
    """End the program if the argument of a plain restore is an incremental archive, or a folder of archives."""
    with suppress(OSError):
        if list_archives(Path(path)) and not os.path.exists(os.path.join(path, "member")):
            raise Exit(ERROR, f"{path} is a folder of archives: `etcdutl snapshot restore` needs --at or --revision")
    with suppress(StorageError), BoltReader(path) as reader:
        if TIMES_BUCKET in reader.bucket_names():
            raise Exit(ERROR, "this archive has only what changed: restore its folder, with --at or --revision")


@contextmanager
def snapshot_at(flags: ParsedFlags, data_dir: Path) -> Iterator[Path]:
    """Print what is restored, and yield a full archive of it, which exists inside the block. Raise Exit."""
    if flags.is_given("at") and flags.is_given("revision"):
        raise Exit(BAD_ARGS, "--at and --revision cannot be set at the same time, choose one")
    if flags.integer("revision") < 0:
        raise Exit(BAD_ARGS, "--revision must not be negative")
    try:
        history, revision = choose_point(Path(flags.arguments[0]), flags)
        chain = plan_restore(history.archives, revision, read_compact_revision)
        check_chain(chain)
        with _scratch_folder(data_dir) as scratch:
            yield build_snapshot(chain, revision, scratch / "snapshot.db")
    except (NotArchived, ArchiveDamaged, StorageError) as error:
        raise Exit(ERROR, str(error)) from None
    except OSError as error:
        raise Exit(ERROR, f"{error.filename or data_dir}: {(error.strerror or '').lower()}") from None


@contextmanager
def _scratch_folder(data_dir: Path) -> Iterator[Path]:
    """Yield a temporary folder inside the data directory: the user may have no right to write anywhere else."""
    missing = [path for path in (data_dir, *data_dir.parents) if not path.exists()]
    try:
        for path in reversed(missing):
            path.mkdir(mode=0o700, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="etcd-restore-", dir=data_dir) as temporary:
            yield Path(temporary)
    except BaseException:
        for path in missing:
            with suppress(OSError):
                path.rmdir()
        raise


def choose_point(folder: Path, flags: ParsedFlags) -> RestorePoint:
    """Return what the flags ask for, and print it. Raise NotArchived, OSError or StorageError."""
    histories = read_histories(folder)
    if not histories:
        raise NotArchived(f"{folder} has no archives of `etcdctl snapshot save --keep`")
    allowed = histories
    if flags.is_given("history"):
        allowed = [history for history in histories if history.number == flags.integer("history")]
        if not allowed:
            raise NotArchived(f"there is no history {flags.integer('history')}:{_listed(histories, histories)}")
    if flags.is_given("at"):
        point = _choose_by_time(allowed, histories, parse_time(flags.string("at")))
    else:
        point = _choose_by_revision(allowed, histories, flags.integer("revision"))
    if len(histories) > 1:
        print(f"It is from {describe_history(point.history, histories)}", flush=True)
    return point


def _choose_by_revision(allowed: Sequence[History], histories: Sequence[History], revision: int) -> RestorePoint:
    """Revision 0 is the last one."""
    found = allowed
    if revision and len(allowed) > 1:
        found = [history for history in allowed if _had_revision(history.archives, revision)]
        if not found:
            raise NotArchived(f"revision {revision} is not in the archives:{_listed(allowed, histories)}")
    history = _only_one(found, histories, f"revision {revision}" if revision else "the last revision")
    revision = revision or last_revision(history.archives)
    print(f"Restoring revision {revision}", flush=True)
    return RestorePoint(history, revision)


def _had_revision(archives: Sequence[Archive], revision: int) -> bool:
    """Return whether a history may be meant by a revision, also if the revision lies in a gap between its archives."""
    if revision >= first_revision(archives):
        return revision <= last_revision(archives)
    try:
        return bool(plan_restore(archives, revision, read_compact_revision))
    except NotArchived:
        return False


def _choose_by_time(allowed: Sequence[History], histories: Sequence[History], time_ms: int) -> RestorePoint:
    """Take the last revision that was recorded up to a time."""
    found, covered = [], ""
    records = {history.number: read_records(history.archives) for history in allowed}
    for history in allowed:
        times = [record.time_ms for record in records[history.number]]
        if times:
            span = f"{format_time(min(times))} to {format_time(max(times))}"
            covered += f"\n  history {history.number} covers {span}, up to revision {last_revision(history.archives)}"
            if min(times) <= time_ms <= max(times):
                found.append(history)
    if not found:
        is_later = time_ms > histories[-1].archives[0].time_ms
        hint = f"\n{STILL_RUNNING}." if is_later else ""
        raise NotArchived(f"the archives do not cover {format_time(time_ms)}:{covered}{hint}")
    history = _only_one(found, histories, format_time(time_ms))
    record = find_record(records[history.number], time_ms)
    assert record is not None
    check_is_covered(records[history.number], record, time_ms)
    print(f"Restoring revision {record.revision}, recorded at {format_time(record.time_ms)}", flush=True)
    if doubt := describe_doubt(records[history.number], record, time_ms):
        _warn(doubt)
    return RestorePoint(history, record.revision)


def _only_one(found: Sequence[History], histories: Sequence[History], what: str) -> History:
    if len(found) > 1:
        raise NotArchived(f"{what} can mean {len(found)} histories; choose with --history:{_listed(found, histories)}")
    return found[0]


def _listed(some: Sequence[History], histories: Sequence[History]) -> str:
    return "".join(f"\n  {describe_history(history, histories)}" for history in some)


def check_chain(chain: Sequence[Archive]) -> None:
    """Check that the archives are sound and belong together. Raise ArchiveDamaged or StorageError."""
    for archive in chain:
        print(f"Reading {archive.path}", flush=True)
        try:
            verify_archive(archive.path)
        except ArchiveDamaged as error:
            raise ArchiveDamaged(f"{archive.path} is damaged: {error}") from None
    if len(chain) == 1:
        return
    read_state(chain)
    unproven = [archive for archive in chain[1:] if read_fingerprints(archive) is None]
    if unproven:
        _check_revisions_grow(unproven)
        _warn(
            f"an older version wrote {len(unproven)} of these archives, from {unproven[0].path.name} on. "
            "If the cluster was restored in that time, they may mix two histories"
        )
    print(f"Users and roles are those of {format_time(chain[0].time_ms)}", flush=True)


def _check_revisions_grow(archives: Sequence[Archive]) -> None:
    """Raise ArchiveDamaged if the archiver's reads show that the cluster went back while it was followed."""
    reached = 0
    for archive in archives:
        for record in read_noted(archive):
            if record.revision < reached:
                raise ArchiveDamaged(
                    f"{archive.path} mixes two histories: the cluster went back from revision {reached} to "
                    f"{record.revision} before {format_time(record.time_ms)}"
                )
            reached = record.revision


def build_snapshot(chain: Sequence[Archive], revision: int, target: Path) -> Path:
    """Write a full archive with the state at a revision. Raise ArchiveDamaged, StorageError or OSError."""
    with BoltReader(chain[0].path) as base:
        replay = ArchiveReplay(base, chain, revision)
        rewrite_bolt(replay, target, {})
    if replay.guessed_leases:
        count, example = len(replay.guessed_leases), replay.guessed_leases[0]
        _warn(f"the archives lack the TTL of {count} leases, such as {example:x}: they get {ENDED_LEASE_SECONDS} s")
    append_digest(target)
    return target


def parse_time(text: str) -> int:
    """Return a time like 2026-01-31T12:00Z as unix time in milliseconds. Raise Exit."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise Exit(BAD_ARGS, f"invalid time {text!r}: write it as 2026-01-31T12:00Z") from None
    if time.tzinfo is None:
        raise Exit(BAD_ARGS, f"the time {text!r} has no zone: add Z for UTC, or an offset such as +02:00")
    return round(time.timestamp() * 1000)


def _warn(text: str) -> None:
    print_error(f"Warning: {text}\n")
