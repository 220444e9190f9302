"""Incremental archives: what a follower yields, as a bbolt file with four buckets.

    key      the changes, as in a member's database
    lease    the leases of the keys in them
    meta     the fingerprints of all keys before and after the changes; the leases with revisions (leases.py);
             the states of access control (auth_state.py)
    times    unix time in milliseconds, u64 big-endian -> the revision that was current, u64 big-endian

Regular full archives are made beside them, in a thread, while the follower goes on. So the incremental ones have no
gap, and a restore can begin from any of the full ones.

Rules
  * A lost connection does not end an archive: the follower connects again, and the archive ends at its time.
  * If the cluster cannot be followed any more, what was followed is saved at once. The full archive that must come next
    waits until the last full one is --every old, so no failure makes them faster than that.
  * Only full archives have users and roles. So a change of access control makes one due, with the same limit.
"""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing, suppress
from math import inf
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.admin.archive.auth_state import encode_readings
from etcdkit.admin.archive.folder import Archive, append_digest, saved_seconds
from etcdkit.admin.archive.history import NotArchived
from etcdkit.admin.archive.key_state import encode_fingerprints
from etcdkit.admin.archive.leases import encode_lease, encode_ttls
from etcdkit.admin.archive.lineage import read_last_state
from etcdkit.admin.archive.verify import TIMES_BUCKET, ArchiveDamaged
from etcdkit.admin.backup.auth_reader import AuthReader
from etcdkit.admin.backup.continuity import Break
from etcdkit.admin.backup.feed import Feed
from etcdkit.admin.backup.folder import reported
from etcdkit.admin.backup.follower import Follower
from etcdkit.admin.backup.saver import (
    ARCHIVE,
    FULL_BESIDE,
    FULL_PART,
    RETRY_SECONDS,
    Saver,
    check_part,
    seconds_until_due,
)
from etcdkit.admin.backup.times import Times
from etcdkit.admin.errors import AdminError
from etcdkit.base.disk.files import open_private
from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.records import encode_lease_id

PART: Final = "incremental"
UNSAVED: Final = "stopped, and the last writes may be in no archive"
AUTH_CHANGED: Final = "users, roles or authentication have changed"


class _Download(NamedTuple):
    """A full archive that is being made."""

    revision: Future[int]
    feed: Feed | None  # If the follower still has this feed afterwards, the archive is of its history.


class IncrementalSaver:
    """Continues the archives of a folder, once or until it is stopped."""

    def __init__(self, saver: Saver, is_stopping: Callable[[], bool]) -> None:
        self._saver = saver
        self._every = saver.settings.every
        self._full_every = max(saver.settings.full_every, self._every)
        self._is_stopping = is_stopping
        self._pool = ThreadPoolExecutor(1)
        self._download: _Download | None = None
        self.abandoned: Future[int] | None = None  # A download that may still write into the folder.
        self._last_download = -inf  # When it ended, by time.monotonic.

    def save_once(self) -> None:
        """Save all revisions since the last archive. Raise AdminError."""
        found = self._resume()
        if isinstance(found, Follower):
            with closing(found):
                self._save(found, self._read_once(found))
                if found.lost is None and found.auth.has_changed:
                    self._save_after_auth_change(found)
                    return
        broken = found.lost if isinstance(found, Follower) else found
        if broken is not None:
            self._saver.log.info(f"The next archive is full: {broken.reason}")
            self._saver.save_full(ends_history=broken.ends_history)
        elif not self._seconds_until_regular_full():
            self._saver.save_full()

    def _save_after_auth_change(self, follower: Follower) -> None:
        """Save a full archive, and the changes up to it: retention may remove it before the archives around it."""
        self._saver.log.info(f"The next archive is full: {AUTH_CHANGED}")
        self._saver.save_full()
        *_, before, full = self._saver.folder.archives()
        is_continued = before in self._saver.folder.histories()[-1].archives and follower.is_still_on(follower.feed)
        if is_continued and full.revision > follower.revision:
            self._save(follower, follower.catch_up())

    def _read_once(self, follower: Follower) -> Iterator[list[Item]]:
        """Yield all changes up to now, from the first member that answers."""
        yield from follower.catch_up()
        before = follower.connects
        while follower.lost is None and follower.feed is None and follower.connects - before < follower.endpoint_count:
            follower.connect()
            yield from follower.catch_up()

    def run(self) -> None:
        """Save an archive every so often, until it is stopped."""
        while True:
            try:
                found = self._resume()
                with self._saver.noting_failure(ARCHIVE):
                    broken = self._follow(found) if isinstance(found, Follower) else found
                if broken is None:
                    return
                self._begin_again(broken)
            except AdminError as failure:
                if self._is_stopping():
                    raise
                self._saver.log.error(str(failure))
                self._saver.pause(min(self._every, RETRY_SECONDS), self._is_stopping)

    def _resume(self) -> Follower | Break:
        """Return a follower that continues the last archive, or why there can be none. Raise AdminError."""
        folder = self._saver.folder
        with self._saver.attempt():
            self._saver.reopen_folder()
            histories = folder.histories()
            if not histories:
                return Break("there is no archive yet")
            try:
                full, state = read_last_state(histories[-1].archives)
                auth = AuthReader(full)
            except (NotArchived, ArchiveDamaged, StorageError) as error:
                return Break(f"the last archives cannot be continued: {error}")
            with reported(folder.journal):
                return Follower(self._saver.access, self._saver.log, state, Times(folder.journal), auth)

    def _follow(self, follower: Follower) -> Break | None:
        """Save archives until the follower is lost or it is stopped. Raise AdminError."""
        try:
            is_last = False
            while follower.lost is None and not is_last:
                pause = seconds_until_due(self._saver.folder.archives(), self._every, time.time())
                is_last = self._save_step(follower, time.monotonic() + (self._every if follower.failure else pause))
        finally:
            follower.close()
            self._abandon_download()
        if follower.lost is None and follower.auth.has_changed:
            self._saver.log.warn(
                f"{AUTH_CHANGED} since the last full archive, so a restore refuses the last revisions. "
                "To save one now, run this command without --every"
            )
        return follower.lost

    def _save_step(self, follower: Follower, deadline: float) -> bool:
        """Save one archive. Return whether it is the last: it has all that was written before the stop."""
        is_last = False
        began = time.monotonic()
        regular_due = began + self._seconds_until_regular_full()
        extra_due = began + seconds_until_due(self._list_full(), self._every, time.time())

        def changes() -> Iterator[list[Item]]:
            nonlocal is_last
            yield from follower.changes(is_over)
            is_last = self._is_stopping()
            yield from self._read_once(follower) if is_last else follower.catch_up()

        def is_over() -> bool:
            self._saver.folder.confirm()
            self._saver.poll()
            if self._is_stopping():
                return True
            full_due = max(extra_due if follower.auth.has_changed else regular_due, self._last_download + self._every)
            self._tend_full(follower, self._last_download < began and time.monotonic() >= full_due)
            has_tried = follower.feed is not None or follower.connects >= follower.endpoint_count
            # The full archive is named first, so that what was followed meanwhile continues it.
            return has_tried and self._download is None and time.monotonic() >= deadline

        try:
            self._save(follower, changes())
        except _Disconnected as failure:
            if not is_last:
                self._saver.log.error(str(failure))
            elif self._saver.settings.allow_offline_stop and not follower.is_behind:
                self._saver.log.warn(
                    f"stopped at revision {follower.revision}, and cannot ask for later ones: {failure}"
                )
            else:
                raise AdminError(f"{UNSAVED}: {failure}") from None
        return is_last

    def _save(self, follower: Follower, changes: Iterator[list[Item]]) -> None:
        """Save the follower's changes, also if it loses its connection. Raise AdminError."""
        base = follower.revision
        part = self._saver.folder.part(PART)
        try:
            with reported(part):
                write_incremental(part, follower, changes)
        except AdminError:
            with self._saver.attempt(), reported(part):
                if self._saver.folder.is_in_place:
                    part.unlink(missing_ok=True)
                raise
        with self._saver.attempt(), reported(part):
            # An archive without any news would only hide from the metrics that nothing is saved.
            if follower.revision > base or follower.times.items(base):
                check_part(part)
                if follower.feed is not None:
                    self._saver.check_incremental_v2_keys(part, follower.endpoint)
                self._saver.publish(part, base, follower.revision, may_remove=follower.is_cluster_sound)
                follower.times.forget_until(follower.revision)
            part.unlink(missing_ok=True)
            if follower.failure:
                raise _Disconnected(follower.failure)

    def _begin_again(self, broken: Break) -> None:
        """Make the full archive that the next incremental ones need. Raise AdminError, also if it is stopped first."""
        self._saver.log.info(f"The next archive is full: {broken.reason}")
        self._saver.pause(seconds_until_due(self._list_full(), self._every, time.time()), self._is_stopping)
        if self._is_stopping():
            raise AdminError(f"{UNSAVED}: {broken.reason}")
        self._saver.save_full(ends_history=broken.ends_history)

    def _tend_full(self, follower: Follower, is_due: bool) -> None:
        """Begin a full archive if it is due, or name it if it is complete."""
        if self._download is None:
            if is_due and follower.is_current:
                if follower.auth.has_changed:
                    self._saver.log.info(f"The next archive is full: {AUTH_CHANGED}")
                revision = self._pool.submit(self._saver.download_full, [follower.endpoint])
                self._download = _Download(revision, follower.feed)
        elif self._download.revision.done():
            download, self._download = self._download, None
            # A failure does not stop the incremental ones.
            with self._saver.tolerated(), self._saver.attempt(FULL_BESIDE):
                revision_of_full = download.revision.result()
                if not follower.is_still_on(download.feed):
                    raise AdminError("the connection was lost while a full archive was made; it is made again")
                self._saver.publish(self._saver.folder.part(FULL_PART), None, revision_of_full)
                with suppress(
                    StorageError
                ):  # It was just read back. If it is unreadable now, the next one replaces it.
                    follower.auth.note_full(self._list_full()[-1])
            self._last_download = time.monotonic()

    def _abandon_download(self) -> None:
        download, self._download = self._download, None
        if download is not None:
            self.abandoned = download.revision
            if not self._is_stopping():
                wait([download.revision])  # The next one needs its file.

    def _list_full(self) -> list[Archive]:
        return [archive for archive in self._saver.folder.archives() if archive.is_full]

    def _seconds_until_regular_full(self) -> float:
        """This is asked again and again, so a last one from the far future would put the next one off for ever."""
        now, full = time.time(), self._list_full()
        ahead = saved_seconds(full[-1], now) - now if full else inf
        return 0.0 if ahead > self._full_every else max(ahead + self._full_every, 0.0)


class _Disconnected(AdminError):
    """An archive has ended while no member could be followed. The follower itself can go on."""


def write_incremental(part: Path, follower: Follower, changes: Iterator[list[Item]]) -> None:
    """Write a complete file with the changes that the follower yields. Raise OSError."""
    base = follower.fingerprint
    with open(part, "wb", opener=open_private) as file:
        writer = BoltWriter(file)
        writer.add_bucket(buckets.NAMES[buckets.KEY], changes)
        ttls, idle = follower.take_leases()
        newest = {encode_lease_id(lease): encode_lease(lease, seconds) for lease, _, seconds in ttls}
        writer.add_bucket(buckets.NAMES[buckets.LEASE], [sorted(newest.items())])
        meta = [*encode_fingerprints(base=base, end=follower.fingerprint), *encode_ttls(ttls, idle)]
        if (readings := follower.auth.take_readings()) is not None:
            meta.append(encode_readings(readings))
        writer.add_bucket(buckets.NAMES[buckets.META], [sorted(meta)])
        writer.add_bucket(TIMES_BUCKET, [follower.times.items(follower.revision)])
        writer.finish()
    append_digest(part)
