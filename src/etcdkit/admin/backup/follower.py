"""Follows a cluster: its revisions as they are stored, and the times at which they were current.

    watch of all keys  >  records of the bucket `key`, revision by revision
    a read, every 10 s >  (time, revision): the revision was current before that time
    with it            >  the state of access control (auth_reader.py)

Rules
  * Nothing is taken from a connection before its member has shown the same keys as the archives (continuity.py).
  * During a CORRUPT alarm, the last revisions are still saved, but no connection is made to a member that it names.
  * Each revision has at least one change, so revisions without a gap prove that no change is missing. A compaction that
    was faster than the watch makes a gap, or cancels the watch; then `lost` says so, and only a full archive helps.
  * Changes do not say how long a lease lives, so it is asked for its TTL when it is first seen in an archive. It is
    asked again after it has lost a key: that may have been its end, and its id may have been granted again.
"""

import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import groupby
from typing import Final

from etcdkit.admin.access import HEALTH_KEY, AdminLog, ClusterAccess, renew_access
from etcdkit.admin.archive.history import Record
from etcdkit.admin.archive.key_state import KeyState
from etcdkit.admin.archive.leases import LeaseTtl
from etcdkit.admin.backup.alarm import describe_alarm, list_corrupt
from etcdkit.admin.backup.auth_reader import AuthReader
from etcdkit.admin.backup.causes import describe_failure
from etcdkit.admin.backup.continuity import Break, find_break, history_ended
from etcdkit.admin.backup.feed import NO_WAIT, Feed
from etcdkit.admin.backup.times import Times
from etcdkit.admin.errors import AdminError
from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.schema.revisions import encode_revision

# The longest time between two records, less what a slow read may take.
NOTE_SECONDS: Final = 8.0
# The least time between two attempts to connect: each one may read all keys.
RECONNECT_SECONDS: Final = 1.0
# How often the end of an archive is looked for while nothing changes.
LOOK_SECONDS: Final = 0.2
# Each lease without keys costs a request at the end of each archive. If there are more, none is saved.
IDLE_LEASES_MAX: Final = 1000


class Follower:
    """Invariant: every change after the first state, up to `revision`, was yielded, and all are of one history."""

    def __init__(self, access: ClusterAccess, log: AdminLog, state: KeyState, times: Times, auth: AuthReader) -> None:
        self._access = access
        self._log = log
        self._state = state
        self.times = times
        self.auth = auth
        self.fingerprint = state.fingerprint  # Of the keys at `revision`.
        self.lost: Break | None = None
        self.failure = ""  # Why there is no connection.
        self.endpoint = ""  # That of the last connection.
        self.feed: Feed | None = None
        self.connects = 0  # Attempts, with or without success.
        self.endpoint_count = 1  # At the last attempt: DNS may list others each time.
        self._has_alarm = False
        self._warnings: set[str] = set()  # The failures that were reported since the last connection.
        self._ahead: deque[Record] = deque()  # Records whose revisions the watch has not brought yet.
        self._seen_revision = state.revision  # The highest one that a read has shown.
        self._owed_revision = state.revision  # The highest one that a lost connection had shown.
        self._ttls: list[LeaseTtl] = []
        self._idle_leases: list[LeaseTtl] | None = None
        self._seen_leases: set[int] = set()
        self._unasked_leases: set[int] = set()
        self._next_note = 0.0
        self._next_connect = 0.0

    @property
    def revision(self) -> int:
        return self._state.revision

    @property
    def is_current(self) -> bool:
        """Whether it is connected, and has all that the cluster had at the last read."""
        return self.feed is not None and not self._ahead

    @property
    def is_behind(self) -> bool:
        """Whether a lost connection had shown a revision that has not arrived since."""
        return self.revision < self._owed_revision

    @property
    def is_cluster_sound(self) -> bool:
        """Whether it still follows, and `catch_up` has found no CORRUPT alarm."""
        return self.feed is not None and self.lost is None and not self._has_alarm

    def connect(self) -> None:
        """Connect to the next endpoint. Afterwards `feed`, `lost` or `failure` says how that went."""
        assert self.feed is None
        try:
            self.feed = self._open_feed()
            self.lost = find_break(self.feed.client, self._state)
            status = self.feed.client.maintenance.status()
            corrupt = list_corrupt(status)
            # Other keys than in the archives may be the corruption, and then no new history has begun.
            if status.header.member_id in corrupt or (corrupt and self.lost is not None):
                raise AdminError(describe_alarm(corrupt))
            self.feed.confirm()
            if self.lost is None:
                self._note_time(self.feed)
                self.times.forget_after(self._seen_revision)
            self.failure = ""
            self._warnings.clear()
        except (EtcdError, AdminError) as error:
            self.lost = None
            self._disconnect(error)
        self._next_connect = time.monotonic() + RECONNECT_SECONDS

    def changes(self, is_over: Callable[[], bool]) -> Iterator[list[Item]]:
        """Yield new records of the bucket `key`, until `is_over` or `lost`. Raise OSError."""
        while self.lost is None and not is_over():
            if self.feed is not None:
                yield from self._guarded(self.feed, self._step(self.feed))
            elif time.monotonic() >= self._next_connect:
                self.connect()
            else:
                time.sleep(LOOK_SECONDS)

    def catch_up(self) -> Iterator[list[Item]]:
        """Note the time, and yield all records up to it, if there is a connection. Raise OSError."""
        if self.lost is None and self.feed is not None:
            yield from self._guarded(self.feed, self._catch_up(self.feed))

    def is_still_on(self, feed: Feed | None) -> bool:
        """Return whether a feed that it had earlier has lasted until now."""
        if feed is None or feed is not self.feed:
            return False
        try:
            feed.client.kv.get(HEALTH_KEY)
            feed.confirm()
        except EtcdError:
            return False
        return True

    def take_leases(self) -> tuple[list[LeaseTtl], list[LeaseTtl] | None]:
        """Return the leases that keys were attached to, and those without keys at the end, if they are known."""
        taken = self._ttls, self._idle_leases
        self._ttls, self._idle_leases, self._seen_leases = [], None, set()
        return taken

    def close(self) -> None:
        if self.feed is not None:
            self.feed.close()
        self.feed = None

    def _open_feed(self) -> Feed:
        turn, self.endpoint = self.connects, ""
        self.connects += 1
        access = renew_access(self._access)
        if not (endpoints := access.endpoints):
            raise AdminError("no endpoints are given")
        self.endpoint, self.endpoint_count = endpoints[turn % len(endpoints)], len(endpoints)
        return Feed(access.new_client([self.endpoint]), self.revision, access.dial_seconds)

    def _guarded(self, feed: Feed, steps: Iterator[list[Item]]) -> Iterator[list[Item]]:
        """Yield from `steps`. If they fail, still take what the member has sent: it may be the last of it."""
        try:
            yield from steps
        except EtcdError as error:
            with suppress(EtcdError):
                while self.lost is None and (response := feed.read(NO_WAIT)) is not None:
                    yield from self._take(response)
            self.auth.note_failure(error, self.revision)
            self._disconnect(error)

    def _disconnect(self, error: EtcdError | AdminError) -> None:
        self.close()
        self._ahead.clear()
        self._owed_revision = max(self._owed_revision, self._seen_revision)
        self._seen_revision = self.revision
        self.failure = f"{self.endpoint or 'the cluster'}: {describe_failure(error)}"
        if self.failure not in self._warnings:
            self._warnings.add(self.failure)
            self._log.warn(f"cannot follow {self.failure}")

    def _step(self, feed: Feed) -> Iterator[list[Item]]:
        if time.monotonic() >= self._next_note:
            self._note_time(feed)
        if self.lost is None and (response := feed.read(LOOK_SECONDS)) is not None:
            yield from self._take(response)
        if not feed.has_backlog:  # Each call brings more of the watch into memory.
            self._ask_leases(feed)

    def _catch_up(self, feed: Feed) -> Iterator[list[Item]]:
        self._note_time(feed)
        while self.lost is None and self._ahead:
            response = feed.read(self._access.command_seconds)
            if response is None:
                raise EtcdError(f"the watch does not bring revision {self.revision + 1}", DEADLINE_EXCEEDED)
            yield from self._take(response)
        self._ask_leases(feed)
        if self.lost is None:
            self.auth.ask(feed, self.revision)  # The watch may have brought more than the read had shown.
            self._has_alarm = bool(list_corrupt(feed.client.maintenance.status()))
            idle = {lease.ID for lease in feed.client.lease.leases().leases}
            idle.difference_update(key.lease for key in self._state.keys.values())
            if len(idle) <= IDLE_LEASES_MAX:
                ttls = [ttl for lease in sorted(idle) for ttl in self._ask_ttl(feed, lease)]
                feed.confirm()
                self._idle_leases = ttls

    def _note_time(self, feed: Feed) -> None:
        asked_ms = time.time_ns() // 1_000_000
        revision = feed.client.kv.get(HEALTH_KEY).header.revision
        answered_ms = time.time_ns() // 1_000_000 + 1
        feed.confirm()
        self._next_note = time.monotonic() + NOTE_SECONDS
        if revision < max(self.revision, self._seen_revision):  # A proxy keeps its connections when members change.
            self.lost = history_ended(f"the revision went back to {revision}")
            return
        # A new revision is surely reached at the time of the answer; a known one is surely current at that of the read.
        self._ahead.append(Record(revision, asked_ms if revision == self._seen_revision else answered_ms))
        self._seen_revision = revision
        self._save_times()
        self.auth.ask(feed, self.revision)

    def _save_times(self) -> None:
        while self._ahead and self._ahead[0].revision == self.revision:
            self.times.add(self._ahead.popleft().time_ms, self.revision, self.fingerprint)

    def _take(self, response: rpc.WatchResponse) -> Iterator[list[Item]]:
        if response.compact_revision:
            self.lost = Break(cancel_text(response))
            return
        if response.canceled:
            raise EtcdError(cancel_text(response))
        for revision, events in groupby(response.events, key=lambda event: event.kv.mod_revision):
            if revision != self.revision + 1:
                self.lost = Break(f"revision {self.revision + 1} is missing")
                return
            items = self._apply(revision, list(events))
            if self.lost is not None:
                return
            self._state.revision, self.fingerprint = revision, self._state.fingerprint
            yield items
            self.times.compare(revision, self.fingerprint)
            self._save_times()

    def _apply(self, revision: int, events: list[kv_pb2.Event]) -> list[Item]:
        items = []
        for number, event in enumerate(events):
            is_deletion = event.type == kv_pb2.Event.DELETE
            kv = kv_pb2.KeyValue(key=event.kv.key) if is_deletion else event.kv
            if not self._state.can_follow(kv, is_deletion):
                self.lost = history_ended(f"revision {revision} does not fit the keys before it")
                break
            if (before := self._state.keys.get(kv.key)) is not None and before.lease != kv.lease:
                self._seen_leases.discard(before.lease)
            self._state.apply(kv, is_deletion)
            items.append((encode_revision(revision, number, is_deletion), kv.SerializeToString()))
            if kv.lease and kv.lease not in self._seen_leases:
                self._seen_leases.add(kv.lease)
                self._unasked_leases.add(kv.lease)
        return items

    def _ask_leases(self, feed: Feed) -> None:
        for lease in sorted(self._unasked_leases):
            self._ttls += self._ask_ttl(feed, lease)
            self._unasked_leases.remove(lease)

    def _ask_ttl(self, feed: Feed, lease: int) -> list[LeaseTtl]:
        """Return nothing if the lease has ended."""
        found = feed.client.lease.time_to_live(lease)
        feed.confirm()
        revision = max(found.header.revision, self.revision)
        return [LeaseTtl(lease, revision, found.grantedTTL)] if found.grantedTTL > 0 else []
