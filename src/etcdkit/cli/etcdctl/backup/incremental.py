"""Incremental archives: what a follower yields, as a bbolt file with three buckets.

    key      the changes, as in a member's database
    lease    the leases of the keys in them
    times    unix time in milliseconds, u64 big-endian -> the revision that was current, u64 big-endian

Full archives are made beside them, in a thread, while the follower goes on. So the incremental ones have no gap, and a
restore can begin from any of the full ones.
"""

from __future__ import annotations

import hashlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import StorageError
from etcdkit.cli.etcdctl.backup.continuity import find_break
from etcdkit.cli.etcdctl.backup.follower import Follower, FollowerStopped
from etcdkit.cli.etcdctl.backup.saver import Saver, check_part
from etcdkit.cli.etcdctl.backup.times import JOURNAL_NAME, Times
from etcdkit.cli.etcdctl.exits import ERROR, IO, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdutl.archive.folder import Archive
from etcdkit.cli.etcdutl.archive.verify import TIMES_BUCKET, ArchiveSummary
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets

PART: Final = "incremental"
# The pause after a failure. It is short, because no times are noted meanwhile.
RETRY_SECONDS: Final = 2.0


class IncrementalSaver:
    """Continues the archives of a folder, once or until a signal comes."""

    def __init__(self, session: Session, saver: Saver) -> None:
        self._session = session
        self._saver = saver
        self._full_seconds = session.flags.seconds("full-every")
        self._times = Times(saver.folder.path / JOURNAL_NAME)
        self._follower: Follower | None = None
        self._is_stopping = False
        self._pool = ThreadPoolExecutor(1)
        self._full: Future[ArchiveSummary] | None = None  # The full archive that is being made.

    def save_once(self) -> None:
        """Save all revisions since the last archive. Raise Exit."""
        follower = self._follow()
        if follower is None:
            return
        try:
            target = follower.note_time()
        except EtcdError as error:
            raise Exit(ERROR, str(error)) from None
        self._save(follower, lambda: follower.revision >= target)
        if follower.lost:
            self._save_full(follower.lost)
        elif self._is_full_due():
            self._saver.save_full()

    def run(self, every: float) -> None:
        """Save an archive every so many seconds, until SIGTERM or SIGINT."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._on_signal)
        while not self._is_stopping:
            try:
                self._run_step(every)
            except FollowerStopped:
                return
            except Exit as failure:
                self._session.print_error(f"Error: {failure.text}\n")
                self._unfollow()
                self._pause(min(every, RETRY_SECONDS))

    def _run_step(self, every: float) -> None:
        """Save one incremental archive, and a full one if it is due."""
        follower = self._follower or self._follow()
        if follower is None:
            return
        self._follower = follower
        if self._full is None and self._is_full_due():
            self._full = self._pool.submit(self._saver.download_full)
        deadline = time.monotonic() + every
        self._save(follower, lambda: self._is_stopping or self._is_step_over(deadline))
        if follower.lost:
            self._unfollow()
            self._save_full(follower.lost)

    def _is_step_over(self, deadline: float) -> bool:
        # The full archive is named first, so that what was followed meanwhile continues it.
        return time.monotonic() >= deadline if self._full is None else self._full.done()

    def _follow(self) -> Follower | None:
        """Continue the last archive. If that is not possible, make a full one, say why, and return None."""
        archives = self._saver.folder.archives()
        try:
            asking = self._session.new_client(self._session.endpoints)
            # Rather continue the last incremental archive than the full one after it: then nothing is missing between.
            if len(archives) > 1 and archives[-1].is_full and not archives[-2].is_full:
                if not find_break(asking, archives[:-1]):
                    archives.pop()
            reason = find_break(asking, archives)
        except (EtcdError, StorageError) as error:
            raise Exit(ERROR, str(error)) from None
        if reason:
            self._save_full(reason)
            return None
        watching = self._session.new_client(self._session.endpoints)
        return Follower(watching, asking, archives[-1].revision, self._times)

    def _unfollow(self) -> None:
        if self._follower is not None:
            self._follower.close()
        self._follower = None

    def _save_full(self, reason: str) -> None:
        print(f"The next archive is full: {reason}", flush=True)
        self._times.clear()
        self._saver.save_full()

    def _is_full_due(self) -> bool:
        newest = max((archive.time_ms for archive in self._saver.folder.archives() if archive.is_full), default=0)
        return time.time() - newest / 1000 >= self._full_seconds

    def _save(self, follower: Follower, is_over: Callable[[], bool]) -> None:
        """Save what the follower yields until `is_over`, or until it fails. Raise Exit."""
        base = follower.revision
        part = self._saver.folder.part(PART)
        failure = write_incremental(part, follower, self._times, is_over)
        if self._full is not None and (self._full.done() or not self._is_stopping):
            self._finish_full(self._full)
        if not follower.lost or follower.revision > base:
            self._saver.attempt(lambda: self._publish(part, base, follower.revision))
        if failure is not None:
            raise Exit(ERROR, str(failure))

    def _finish_full(self, full: Future[ArchiveSummary]) -> None:
        """Name the full archive that was made meanwhile. A failure does not stop the incremental ones."""
        self._full = None
        try:
            self._saver.attempt(lambda: self._saver.publish_full(full.result()))
        except Exit as failure:
            self._session.print_error(f"Error: {failure.text}\n")

    def _publish(self, part: Path, base: int, revision: int) -> Archive:
        check_part(part)
        archive = self._saver.folder.publish(part, base, revision)
        self._times.remove(self._times.items(revision))
        return archive

    def _pause(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while not self._is_stopping and (left := deadline - time.monotonic()) > 0:
            time.sleep(min(left, 1.0))

    def _on_signal(self, number: int, frame: object) -> None:
        """Let the current archive be finished. A wait for the cluster is interrupted: it may take for ever."""
        self._is_stopping = True
        if self._follower is not None and self._follower.is_waiting:
            raise FollowerStopped


def write_incremental(part: Path, follower: Follower, times: Times, is_over: Callable[[], bool]) -> EtcdError | None:
    """Write a complete file, even if the cluster fails meanwhile; return that failure. Raise Exit."""
    failures: list[EtcdError] = []

    def changes() -> Iterator[list[Item]]:
        try:
            yield from follower.changes(is_over)
        except FollowerStopped:
            return
        except EtcdError as error:
            failures.append(error)

    try:
        with open(part, "wb", opener=_open_private) as file:
            writer = BoltWriter(file)
            writer.add_bucket(buckets.NAMES[buckets.KEY], changes())
            writer.add_bucket(buckets.NAMES[buckets.LEASE], [follower.take_leases()])
            writer.add_bucket(TIMES_BUCKET, [times.items(follower.revision)])
            writer.finish()
        append_digest(part)
    except OSError as error:
        raise Exit(IO, f"{part}: {error.strerror}") from None
    return failures[0] if failures else None


def append_digest(path: Path) -> None:
    """Append the SHA-256 of a file to it, as in a snapshot of etcd, and sync it."""
    with open(path, "r+b") as file:
        digest = hashlib.file_digest(file, "sha256").digest()
        file.seek(0, os.SEEK_END)
        file.write(digest)
        file.flush()
        os.fsync(file.fileno())


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)
