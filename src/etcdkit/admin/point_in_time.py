"""Makes a snapshot of a state that a cluster had: `snapshot restore DIR --at TIME | --revision N | --history N`.

    folder > one history > a revision > the archives that lead there > one full archive > the usual restore

Rules
  * If the point can mean two histories, or a time that the archives do not cover, nothing is restored.
  * The last state is not restored if its archive is known to be missing.
  * Keys are not restored with users and roles that are known to be others than theirs (auth_plan.py).
  * What is uncertain about the result is reported as a warning.
"""

import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Final

from etcdkit.admin.access import AdminLog
from etcdkit.admin.archive.auth_plan import plan_with_auth
from etcdkit.admin.archive.clock import check_is_dated, describe_misdated, list_misdated
from etcdkit.admin.archive.folder import Archive, append_digest, list_archives
from etcdkit.admin.archive.history import (
    History,
    NotArchived,
    find_record,
    first_revision,
    last_revision,
    plan_restore,
)
from etcdkit.admin.archive.key_state import read_fingerprints, read_state
from etcdkit.admin.archive.leases import ENDED_LEASE_SECONDS
from etcdkit.admin.archive.lineage import list_lost_ends, read_compact_revision, read_histories
from etcdkit.admin.archive.overview import describe_history
from etcdkit.admin.archive.replay import ArchiveReplay
from etcdkit.admin.archive.timeline import check_is_covered, describe_doubt, format_time, read_noted, read_records
from etcdkit.admin.archive.verify import TIMES_BUCKET, ArchiveDamaged, verify_archive
from etcdkit.admin.arguments import naming_arguments
from etcdkit.admin.errors import AdminError, InvalidSetting, file_errors
from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.bolt.v2_trailer import append_trailer, has_trailer, lacks_withheld_store, read_trailer

STILL_RUNNING: Final = "An archiver that still runs saves what it has seen since when it is stopped"


@dataclass(frozen=True, kw_only=True)
class PointInTime:
    """A state in a folder of archives. Without a time and a revision, it is the last one."""

    at: datetime | None = None
    revision: int = 0
    history: int | None = None

    @naming_arguments()
    def __post_init__(self) -> None:
        if not isinstance(self.at, datetime | None):
            raise ValueError(f"`at` must be a datetime, not {type(self.at).__name__}")
        if self.at is not None and (self.revision or self.at.tzinfo is None):
            raise ValueError("`at` needs a time zone, and no `revision` beside it")
        if self.revision < 0:
            raise InvalidSetting("--revision must not be negative")


def _time_ms(point: PointInTime) -> int | None:
    return None if point.at is None else round(point.at.timestamp() * 1000)


def check_is_whole(path: str) -> None:
    """Raise AdminError if the argument of a plain restore is an incremental archive, or a folder of archives."""
    with suppress(OSError):
        if list_archives(Path(path)) and not os.path.exists(os.path.join(path, "member")):
            raise InvalidSetting(f"{path} is a backup directory: `etcdutl snapshot restore` needs --at or --revision")
    if is_incremental(path):
        raise InvalidSetting("this archive is incremental: restore its directory, with --at or --revision")


def is_incremental(path: str) -> bool:
    """Return False also if the file cannot be read: its next reader says why."""
    with suppress(StorageError), BoltReader(path) as reader:
        return TIMES_BUCKET in reader.bucket_names()
    return False


@contextmanager
def snapshot_at(
    folder: Path, point: PointInTime, data_dir: Path, log: AdminLog, *, accept_loss: bool
) -> Iterator[Path]:
    """Report what is restored, and yield a full archive of it, which exists inside the block. Raise AdminError."""
    try:
        with file_errors(data_dir):
            history, revision = choose_point(folder, point, log)
            chain, doubt = plan_with_auth(history.archives, revision, _time_ms(point), accept_loss=accept_loss)
            check_chain(chain, log)
            if doubt:
                log.uncertain(f"access control: {doubt}")
            with _scratch_folder(data_dir) as scratch:
                yield build_snapshot(chain, revision, scratch / "snapshot.db", log)
    except StorageError as error:
        raise AdminError(str(error)) from None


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


def choose_point(folder: Path, wanted: PointInTime, log: AdminLog) -> tuple[History, int]:
    """Return the wanted history and revision, and report them. Raise NotArchived, OSError or StorageError."""
    histories = read_histories(folder)
    if not histories:
        raise NotArchived(f"{folder} has no archives of `etcdctl snapshot save --keep`")
    allowed = histories
    if wanted.history is not None:
        allowed = [history for history in histories if history.number == wanted.history]
        if not allowed:
            raise NotArchived(f"there is no timeline {wanted.history}:{_listed(histories, histories)}")
    if (time_ms := _time_ms(wanted)) is not None:
        history, revision = _choose_by_time(allowed, histories, time_ms, log)
    else:
        history, revision = _choose_by_revision(allowed, histories, wanted.revision, log)
    if wanted.at is None and not wanted.revision:
        if lost := list_lost_ends(folder, history, is_newest=history is histories[-1]):
            raise NotArchived(f"{lost[0]}. To restore the last revision that is left, pass --revision={revision}")
    if len(histories) > 1:
        log.info(f"It is from {describe_history(history, histories)}")
    return history, revision


def _choose_by_revision(
    allowed: Sequence[History], histories: Sequence[History], revision: int, log: AdminLog
) -> tuple[History, int]:
    """Revision 0 is the last one."""
    found = allowed
    if revision and len(allowed) > 1:
        found = [history for history in allowed if _had_revision(history.archives, revision)]
        if not found:
            raise NotArchived(f"revision {revision} is not in the archives:{_listed(allowed, histories)}")
    history = _only_one(found, histories, f"revision {revision}" if revision else "the last revision")
    revision = revision or last_revision(history.archives)
    log.info(f"Restoring revision {revision}")
    return history, revision


def _had_revision(archives: Sequence[Archive], revision: int) -> bool:
    """Return whether a history may be meant by a revision, also if the revision lies in a gap between its archives."""
    if revision >= first_revision(archives):
        return revision <= last_revision(archives)
    try:
        return bool(plan_restore(archives, revision, read_compact_revision))
    except NotArchived:
        return False


def _choose_by_time(
    allowed: Sequence[History], histories: Sequence[History], time_ms: int, log: AdminLog
) -> tuple[History, int]:
    """Take the last revision that was recorded up to a time."""
    # A time that this machine has not reached says that its own clock is behind.
    now_ms = time.time_ns() // 1_000_000
    archives = [archive for history in histories for archive in history.archives]
    misdated = list_misdated(archives, now_ms if time_ms <= now_ms else archives[-1].time_ms)
    try:
        return _choose_by_records(allowed, histories, time_ms, set(misdated), log)
    except NotArchived as error:
        if not misdated:
            raise
        raise NotArchived(f"{error}\n{describe_misdated(misdated, time_ms)}") from None


def _choose_by_records(
    allowed: Sequence[History], histories: Sequence[History], time_ms: int, misdated: set[Archive], log: AdminLog
) -> tuple[History, int]:
    found, covered, records = [], "", {}
    for history in allowed:
        # The times inside an incremental archive do not depend on its name.
        dated = [archive for archive in history.archives if not (archive.is_full and archive in misdated)]
        records[history.number] = read_records(dated)
        times = [record.time_ms for record in records[history.number]]
        if times:
            span = f"{format_time(min(times))} to {format_time(max(times))}"
            covered += f"\n  timeline {history.number} covers {span}, up to revision {last_revision(history.archives)}"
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
    check_is_dated(records[history.number], record, time_ms, [it for it in history.archives if it in misdated])
    log.info(f"Restoring revision {record.revision}, recorded at {format_time(record.time_ms)}")
    if doubt := describe_doubt(records[history.number], record, time_ms):
        log.warn(doubt)
    return history, record.revision


def _only_one(found: Sequence[History], histories: Sequence[History], what: str) -> History:
    if len(found) > 1:
        raise NotArchived(f"{what} can mean {len(found)} timelines; choose with --history:{_listed(found, histories)}")
    return found[0]


def _listed(some: Sequence[History], histories: Sequence[History]) -> str:
    return "".join(f"\n  {describe_history(history, histories)}" for history in some)


def check_chain(chain: Sequence[Archive], log: AdminLog) -> None:
    """Check that the archives are sound and belong together. Raise ArchiveDamaged or StorageError."""
    for archive in chain:
        log.info(f"Reading {archive.path}")
        try:
            verify_archive(archive.path)
        except ArchiveDamaged as error:
            raise ArchiveDamaged(f"{archive.path} is corrupt: {error}") from None
    if has_trailer(chain[0].path):
        log.info(f"The v2 keys are those of {format_time(chain[0].time_ms)}")
    if len(chain) == 1:
        return
    read_state(chain)
    unproven = [archive for archive in chain[1:] if read_fingerprints(archive) is None]
    if unproven:
        _check_revisions_grow(unproven)
        log.warn(
            f"an older version wrote {len(unproven)} of these archives, from {unproven[0].path.name} on. "
            "If the cluster was restored in that time, they may mix two timelines"
        )


def _check_revisions_grow(archives: Sequence[Archive]) -> None:
    """Raise ArchiveDamaged if the archiver's reads show that the cluster went back while it was followed."""
    reached = 0
    for archive in archives:
        for record in read_noted(archive):
            if record.revision < reached:
                raise ArchiveDamaged(
                    f"{archive.path} mixes two timelines: the cluster went back from revision {reached} to "
                    f"{record.revision} before {format_time(record.time_ms)}"
                )
            reached = record.revision


def build_snapshot(chain: Sequence[Archive], revision: int, target: Path, log: AdminLog) -> Path:
    """Write a full archive with the state at a revision. Raise ArchiveDamaged, StorageError or OSError."""
    replay = ArchiveReplay(chain, revision)
    with replay:
        rewrite_bolt(replay, target, {})
    if guessed := replay.leases.guessed:
        log.warn(
            f"the archives lack the TTL of {len(guessed)} leases at this revision, such as {guessed[0]:x}: "
            f"they get the longest one that their id had, or else {ENDED_LEASE_SECONDS} s"
        )
    append_trailer(target, read_trailer(chain[0].path), is_withheld=lacks_withheld_store(chain[0].path))
    append_digest(target)
    return target
