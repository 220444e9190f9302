"""Makes archives in a folder: full ones here, incremental ones with `incremental.py`.

download or follow > read back > name > --after-save > remove old ones > write metrics

Each attempt starts as a new command would, because certificates, addresses and mounts change while the process runs.
"""

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from math import inf
from pathlib import Path
from typing import Final

from etcdkit.admin.access import HEALTH_KEY, AdminLog, ClusterAccess, renew_access
from etcdkit.admin.archive.folder import CLOCK_TOLERANCE_MS, FIRST_REVISION, Archive, is_pending
from etcdkit.admin.archive.lineage import ENDED, SAME, LineageVerdict, compare
from etcdkit.admin.archive.verify import ArchiveDamaged, ArchiveSummary, verify_archive
from etcdkit.admin.arguments import naming_arguments
from etcdkit.admin.backup.after_save import AfterSave
from etcdkit.admin.backup.alarm import refuse_during_alarm
from etcdkit.admin.backup.causes import combine_failures
from etcdkit.admin.backup.download import download
from etcdkit.admin.backup.folder import BackupFolder, reported
from etcdkit.admin.backup.metrics import add_label, format_metrics, read_count
from etcdkit.admin.backup.retention import Retention
from etcdkit.admin.backup.v2_keys import find_missing_v2
from etcdkit.admin.errors import AdminError, FileError, InvalidSetting, reason_of
from etcdkit.admin.metrics_file import write_metrics
from etcdkit.base.errors import EtcdError
from etcdkit.storage.bolt.v2_trailer import lacks_withheld_store

METRICS_NAME: Final = "etcd_backup.prom"
FULL_PART: Final = "full"
# There is at most one such file of each kind.
DAMAGED_SUFFIX: Final = ".damaged"
# The pause after a failure, unless --every is shorter.
RETRY_SECONDS: Final = 60.0
# How often a pause looks for the end of --after-save, and for a stop.
LOOK_SECONDS: Final = 0.2
# What can fail. A full archive beside the incremental ones counts for itself: they must not hide its failure.
ARCHIVE, FULL_BESIDE, AFTER_SAVE = "archive", "full archive beside", "after-save"
V2_KEYS: Final = "v2 keys"  # The last archive lacks them.


@dataclass(frozen=True, kw_only=True)
class BackupSettings:
    """The flags of `etcdctl snapshot save FOLDER`. Times are in seconds."""

    keep: int = 0
    every: float = 0.0
    full_every: float = 24 * 3600.0
    incremental: bool = False
    after_save: str = ""
    metrics_file: str = ""
    allow_offline_stop: bool = False
    allow_missing_v2: bool = False

    @naming_arguments()
    def __post_init__(self) -> None:
        if min(self.every, self.full_every, self.keep) < 0:
            raise InvalidSetting("--every, --full-every and --keep must not be negative")

    @property
    def retention(self) -> Retention:
        """Without --every, a timer has a period that is unknown here; --full-every stands for it."""
        is_all_full = self.every and not self.incremental
        return Retention(self.keep, self.every if is_all_full else max(self.every, self.full_every))


class Saver:
    """Makes archives in one folder, and keeps its metrics."""

    def __init__(self, access: ClusterAccess, log: AdminLog, folder: BackupFolder, settings: BackupSettings) -> None:
        self.access = access
        self.log = log
        self.settings = settings
        self.folder = folder
        self._metrics = Path(settings.metrics_file or folder.path / METRICS_NAME)
        self._after_save = AfterSave(settings.after_save)
        self._unfinished: Archive | None = None  # The newest archive, until the steps after its naming are done.
        self._began = time.monotonic()  # Of the last attempt.
        self.failed: set[str] = set()  # What has failed the last time that it was tried.
        self.saved_at = -inf  # When the last archive got its name, by time.monotonic.
        self._may_remove = True  # Whether the newest archive may push old ones out.
        self._had_archives = bool(folder.archives() or read_count(self._metrics, "archives"))

    def reopen_folder(self) -> None:
        """Open the folder as a new command would, and warn if its archives are gone. Raise AdminError."""
        has_archives = False
        with suppress(FileError):
            has_archives = bool(self.folder.archives())
        if self._had_archives and not has_archives:
            self.log.warn(f"{self.folder.path} had archives, and they are gone: this may be a lost mount")
        self._had_archives = has_archives
        self.folder.reopen()

    def report_start(self) -> None:
        """Write the metrics although no archive is due yet. A failure of the last run stays until the next attempt."""
        if read_count(self._metrics, "last_attempt_successful") != 0:
            with self.tolerated():
                self._write_metrics()

    def save_full(self, *, ends_history: bool = False) -> None:
        """Make a full archive of the cluster that answers. `ends_history`: it is another one. Raise AdminError."""
        self.failed.discard(FULL_BESIDE)
        with self.attempt():
            self.reopen_folder()
            revision = self.download_full()
            part = self.folder.part(FULL_PART)
            histories = self.folder.histories()
            verdict = SAME
            if histories:
                verdict = ENDED if ends_history else compare(histories[-1].archives, Archive(0, None, revision, part))
            with reported(self.folder.journal):
                self.folder.journal.unlink(missing_ok=True)  # Nothing can prove any more what its revisions meant.
            self.publish(part, None, revision, verdict=verdict)
            if not verdict.is_same:
                cause = "a compaction has left none of its keys, as if " if verdict.is_doubtful else ""
                self.log.warn(
                    f"timeline {histories[-1].number} has ended: {cause}the cluster was restored, emptied or "
                    "replaced. Its archives are kept"
                )

    def attempt(self, work: str = ARCHIVE) -> AbstractContextManager[None]:
        """Begin a new attempt; the metrics show it if the block raises AdminError."""
        self._began = time.monotonic()
        self.failed -= {ARCHIVE, work}
        return self.noting_failure(work)

    def publish(
        self, part: Path, base: int | None, revision: int, *, verdict: LineageVerdict = SAME, may_remove: bool = True
    ) -> None:
        """Name an archive that was read back; `finish` does the rest. Raise AdminError."""
        is_marked = bool(self._after_save.program)
        archive = self.folder.publish(part, base, revision, verdict=verdict, is_marked=is_marked)
        self.log.info(f"Snapshot saved at {archive.path}")
        self.saved_at, self._may_remove, self._had_archives = time.monotonic(), may_remove, True
        if archive.time_ms > time.time() * 1000 + CLOCK_TOLERANCE_MS:
            self.log.warn(
                f"{archive.path.name} is named ahead of the clock, to follow the archive before it: the clock is or "
                "was wrong. Restore such archives with --revision. For true names, move the directory aside"
            )
        if self._unfinished is not None:
            self._write_metrics()  # A program that hangs shows as archives that wait.
        self._unfinished = archive
        self._after_save.begin_round(self.folder.archives())

    def finish(self, *, wait: bool) -> None:
        """Do what follows the naming of an archive; only with `wait`, wait for --after-save. Raise AdminError."""
        if self._unfinished is None:
            return
        newest, self._unfinished = self._unfinished, None
        with self.noting_failure(ARCHIVE):
            try:
                with reported(self.folder.path):
                    if not self._after_save.advance(wait=wait):
                        self._unfinished = newest
                        return
                self.failed.discard(AFTER_SAVE)
            except AdminError:
                self.failed.add(AFTER_SAVE)
                # One old archive that the program always refuses must not fill the disk with all later ones.
                if self._may_remove and not is_pending(newest):
                    self._remove_outdated()
                raise
            if self._may_remove:
                self._remove_outdated()
        self._write_metrics()

    def _remove_outdated(self) -> None:
        self.folder.remove_outdated(self.settings.retention, self.log, keeps_v2=not self.settings.allow_missing_v2)

    def poll(self) -> None:
        """`finish` for a program that goes on after a failure."""
        with self.tolerated():
            self.finish(wait=False)

    def pause(self, seconds: float, is_over: Callable[[], bool]) -> None:
        """Wait, and finish the last archive meanwhile."""
        deadline = time.monotonic() + seconds
        self.poll()
        while not is_over() and (left := deadline - time.monotonic()) > 0:
            time.sleep(min(left, LOOK_SECONDS))
            self.poll()

    @contextmanager
    def tolerated(self) -> Iterator[None]:
        """Report an AdminError of the block, and go on."""
        try:
            yield
        except AdminError as failure:
            self.log.error(str(failure))

    def download_full(self, endpoints: Sequence[str] = ()) -> int:
        """Download the database and check it; return its revision. May run in another thread than the rest."""
        part = self.folder.part(FULL_PART)
        self._download(part, endpoints)
        return max(check_part(part).revision, FIRST_REVISION)

    def _download(self, part: Path, endpoints: Sequence[str]) -> None:
        """Download the database of the first endpoint that answers; without `endpoints`, all are tried."""
        access = renew_access(self.access)
        failures: list[tuple[str, EtcdError | AdminError]] = []
        for endpoint in endpoints or access.endpoints:
            try:
                with access.new_client([endpoint]) as client:
                    # A snapshot has no time limit, and a member without a leader gives an old one. This read has a
                    # limit, and is answered when the member has what the cluster has agreed on.
                    client.kv.get(HEALTH_KEY)
                    refuse_during_alarm(client)
                download(access, self.log, endpoint, str(part), access.dial_seconds)
                # A firewall may silently drop a connection that is idle during a long download.
                with access.new_client([endpoint]) as client:
                    refuse_during_alarm(client)
            except (EtcdError, AdminError) as error:
                failures.append((endpoint, error))
            else:
                with reported(part):
                    self._check_v2_keys(part, endpoint, "its snapshot")
                return
        raise combine_failures(failures)

    def check_incremental_v2_keys(self, part: Path, endpoint: str) -> None:
        """A restore takes the v2 keys from the last full archive, so its failure lasts. Raise AdminError or OSError."""
        full = [archive.path for archive in self.folder.archives() if archive.is_full]
        if full and lacks_withheld_store(full[-1]):
            self._check_v2_keys(full[-1], endpoint, "the last full archive")
        else:
            self._check_v2_keys(part, endpoint, "an incremental archive")

    def _check_v2_keys(self, part: Path, endpoint: str, backup: str) -> None:
        """Note a failure if the member has v2 keys, and the archive does not. Raise OSError."""
        missing = None if self.settings.allow_missing_v2 else find_missing_v2(self.access, endpoint, part, backup)
        if missing is None or not missing.is_certain:
            self.failed.discard(V2_KEYS)
            if missing is not None:
                self.log.warn(missing.text)
        elif V2_KEYS not in self.failed:
            self.failed.add(V2_KEYS)
            self.log.error(missing.text)

    @contextmanager
    def noting_failure(self, work: str) -> Iterator[None]:
        """Show an AdminError of the block in the metrics."""
        try:
            yield
        except AdminError:
            self.failed.add(work)
            with self.tolerated():  # The first failure is the one to report.
                self._write_metrics()
            raise

    def _write_metrics(self) -> None:
        if not (self.settings.metrics_file or self.folder.is_in_place):
            return  # The directory is gone, or another process may have its lock.
        histories = []
        with suppress(FileError):  # The failure of a folder that cannot be read must be shown, too.
            histories = self.folder.histories()
        try:
            text = format_metrics(
                histories,
                now=time.time(),
                seconds=time.monotonic() - self._began,
                is_successful=not self.failed,
                period_seconds=self.settings.every or self.settings.full_every,
            )
            write_metrics(self._metrics, add_label(text, self.folder.path) if self.settings.metrics_file else text)
        except OSError as error:
            raise FileError(f"cannot write {self._metrics}: {reason_of(error)}") from None


def seconds_until_due(archives: Sequence[Archive], every: float, now: float) -> float:
    """Return how long to wait until the newest archive is `every` seconds old."""
    if not archives:
        return 0.0
    # A clock that was set back must not put the next archive off for longer than usual.
    return min(max(archives[-1].time_ms / 1000 + every - now, 0.0), every)


def check_part(part: Path) -> ArchiveSummary:
    """Read an archive back. If it is damaged, keep it under another name and raise AdminError.

    The damage may be that of the member's database, and then this copy is better than none.
    """
    try:
        return verify_archive(part)
    except ArchiveDamaged as error:
        kept = part.with_suffix(DAMAGED_SUFFIX)
        with reported(part):
            os.replace(part, kept)
        raise AdminError(f"the snapshot is corrupt: {error}; it was kept as {kept}") from None
