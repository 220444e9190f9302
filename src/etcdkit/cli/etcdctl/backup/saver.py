"""Makes archives in a folder: full ones here, incremental ones with `incremental.py`.

download or follow > read back > name > --after-save > remove old ones > write metrics
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, IO, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdctl.backup.after_save import AfterSave
from etcdkit.cli.etcdctl.backup.download import download
from etcdkit.cli.etcdctl.backup.folder import BackupFolder, reported
from etcdkit.cli.etcdctl.backup.metrics import Attempt, format_metrics, write_metrics
from etcdkit.cli.etcdctl.backup.retention import Retention
from etcdkit.cli.etcdctl.backup.v2_keys import warn_of_v2_keys
from etcdkit.cli.etcdctl.command.endpoint import HEALTH_KEY
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdutl.archive.folder import FIRST_REVISION, Archive, is_pending
from etcdkit.cli.etcdutl.archive.lineage import ENDED, SAME, LineageVerdict, compare
from etcdkit.cli.etcdutl.archive.verify import ArchiveDamaged, ArchiveSummary, verify_archive

METRICS_NAME: Final = "etcd_backup.prom"
FULL_PART: Final = "full"
# There is at most one such file of each kind.
DAMAGED_SUFFIX: Final = ".damaged"
# The pause after a failure, unless --every is shorter.
RETRY_SECONDS: Final = 60.0
# How often a pause looks for the end of --after-save, and for a signal.
LOOK_SECONDS: Final = 0.2
WITHOUT_MAJORITY: Final = "a member without a majority answers only `etcdctl snapshot save FILE`"


class Saver:
    """Makes archives in one folder, and keeps its metrics."""

    def __init__(self, session: Session, folder: BackupFolder) -> None:
        self._session = session
        self.folder = folder
        self._retention = retention_of(session.flags)
        self._metrics = Path(session.flags.string("metrics-file") or folder.path / METRICS_NAME)
        self._after_save = AfterSave(session.flags.string("after-save"))
        self._unfinished: Archive | None = None  # The newest archive, until the steps after its naming are done.
        self._began = time.monotonic()  # Of the last attempt.
        self.is_failing = False  # The last attempt has failed.
        self.is_full_failing = False  # The last full archive has; incremental ones must not hide that.
        self.is_after_save_failing = False  # Its last round has.

    def save_full(self, *, ends_history: bool = False) -> None:
        """Make a full archive of whichever cluster answers. `ends_history`: it is known to be another. Raise Exit."""
        self.is_full_failing = False
        with self.attempt():
            revision = self.download_full(self._session.endpoints)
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
                self._session.print_error(
                    f"Warning: history {histories[-1].number} has ended: {cause}the cluster was restored, emptied or "
                    "replaced. Its archives are kept\n"
                )

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Let the metrics show it if the block raises Exit."""
        self._began = time.monotonic()
        self.is_failing = False
        try:
            yield
        except Exit:
            self._fail()
            raise

    def publish(self, part: Path, base: int | None, revision: int, *, verdict: LineageVerdict = SAME) -> None:
        """Name an archive that was read back; `finish` does the rest. Raise Exit."""
        is_marked = bool(self._after_save.program)
        archive = self.folder.publish(part, base, revision, verdict=verdict, is_marked=is_marked)
        print(f"Snapshot saved at {archive.path}", flush=True)
        if self._unfinished is not None:
            self._write_metrics()  # A program that hangs shows as archives that wait.
        self._unfinished = archive
        self._after_save.begin_round(self.folder.archives())

    def finish(self, *, wait: bool) -> None:
        """Do what follows the naming of an archive; without `wait`, return while --after-save runs. Raise Exit."""
        if self._unfinished is None:
            return
        newest, self._unfinished = self._unfinished, None
        try:
            with reported(self.folder.path):
                if not self._after_save.advance(wait=wait):
                    self._unfinished = newest
                    return
            self.is_after_save_failing = False
        except Exit:
            self.is_after_save_failing = True
            # One old archive that the program always refuses must not fill the disk with all later ones.
            try:
                if not is_pending(newest):
                    self._remove_outdated()
            finally:
                self._fail()
            raise
        try:
            self._remove_outdated()
        except Exit:
            self._fail()
            raise
        self._write_metrics()

    def poll(self) -> None:
        """`finish` for a program that goes on after a failure."""
        with self.tolerated():
            self.finish(wait=False)

    def pause(self, seconds: float, is_over: Callable[[], bool] = lambda: False) -> None:
        """Wait, and finish the last archive meanwhile."""
        deadline = time.monotonic() + seconds
        self.poll()
        while not is_over() and (left := deadline - time.monotonic()) > 0:
            time.sleep(min(left, LOOK_SECONDS))
            self.poll()

    @contextmanager
    def tolerated(self) -> Iterator[None]:
        """Print an Exit of the block, and go on."""
        try:
            yield
        except Exit as failure:
            self._session.print_error(f"Error: {failure.text}\n")

    def download_full(self, endpoints: Sequence[str]) -> int:
        """Download the database and check it; return its revision. May run in another thread than the rest."""
        part = self.folder.part(FULL_PART)
        self._download(part, endpoints)
        return max(check_part(part).revision, FIRST_REVISION)

    def _download(self, part: Path, endpoints: Sequence[str]) -> None:
        """Download the database of the first endpoint that answers."""
        failure = Exit(BAD_ARGS, "no endpoints are given")
        for endpoint in endpoints:
            try:
                # A snapshot has no time limit, and a member without a leader gives an old one. This read has a limit,
                # and is answered when the member has what the cluster has agreed on.
                with self._session.new_client([endpoint]) as client:
                    client.kv.get(HEALTH_KEY)
                download(self._session, endpoint, str(part), self._session.dial_seconds)
            except EtcdError as error:
                failure = Exit(ERROR, f"{endpoint}: {error} ({WITHOUT_MAJORITY})")
            except Exit as exit_:
                failure = exit_
            else:
                warn_of_v2_keys(self._session, endpoint)
                return
        raise failure

    def _remove_outdated(self) -> None:
        for outdated in self.folder.remove_outdated(self._retention):
            print(f"Removed {outdated.path}", flush=True)

    def _fail(self) -> None:
        self.is_failing = True
        with self.tolerated():  # The first failure is the one to report.
            self._write_metrics()

    def _write_metrics(self) -> None:
        has_failed = self.is_failing or self.is_full_failing or self.is_after_save_failing
        attempt = Attempt(time.time(), time.monotonic() - self._began, not has_failed)
        try:
            write_metrics(self._metrics, format_metrics(attempt, self.folder.histories()))
        except OSError as error:
            raise Exit(IO, f"cannot write {self._metrics}: {(error.strerror or '').lower()}") from None


def retention_of(flags: ParsedFlags) -> Retention:
    """Without --every, a timer has a period that is unknown here; --full-every stands for it."""
    every, full_every = flags.seconds("every"), flags.seconds("full-every")
    is_all_full = every and not flags.boolean("incremental")
    return Retention(flags.integer("keep"), every if is_all_full else max(every, full_every))


def seconds_until_due(archives: Sequence[Archive], every: float, now: float) -> float:
    """Return how long to wait until the newest archive is `every` seconds old."""
    if not archives:
        return 0.0
    # A clock that was set back must not put the next archive off for longer than usual.
    return min(max(archives[-1].time_ms / 1000 + every - now, 0.0), every)


def check_part(part: Path) -> ArchiveSummary:
    """Read an archive back. If it is damaged, keep it under another name and raise Exit.

    The damage may be that of the member's database, and then this copy is better than none.
    """
    try:
        return verify_archive(part)
    except ArchiveDamaged as error:
        kept = part.with_suffix(DAMAGED_SUFFIX)
        with reported(part):
            os.replace(part, kept)
        raise Exit(ERROR, f"the snapshot is damaged: {error}; it was kept as {kept}") from None
