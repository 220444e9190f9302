"""Follows a cluster: its revisions as they are stored, and the times at which they were current.

    watch of all keys  >  records of the bucket `key`, revision by revision
    a read, every 10 s >  (time, revision): the revision was current before that time

Rules
  * Each revision has at least one change, so revisions without a gap prove that no change is missing. A compaction that
    was faster than the watch makes a gap, or cancels the watch; then `lost` says so, and only a full archive helps.
  * Changes do not say how long a lease lives, so each new lease is asked for its TTL when it is first seen.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from itertools import groupby
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.etcdctl.backup.times import Times
from etcdkit.cli.etcdctl.command.endpoint import HEALTH_KEY
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import watch_request
from etcdkit.client.rpc.watch_state import cancel_text
from etcdkit.pb import kv_pb2
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.schema import records
from etcdkit.storage.schema.revisions import encode_revision

# The longest time between two records, less what a slow read may take.
NOTE_SECONDS: Final = 8.0
RETRY_SECONDS: Final = 1.0
# How often the end of an archive is looked for while nothing changes.
LOOK_SECONDS: Final = 0.2


class FollowerStopped(Exception):
    """A signal came while the follower waited for the cluster."""


class Follower:
    """One watch. Invariant: every change after `base`, up to `revision`, was yielded by `changes`."""

    def __init__(self, watching: RpcClient, asking: RpcClient, base: int, times: Times) -> None:
        """A watch may wait for ever, so it has a client of its own."""
        self._asking = asking
        self._watcher = watching.watch(watch_request(b"", prefix=True, start_revision=base + 1))
        self.revision = base
        self.lost = ""
        self.is_waiting = False  # A signal's handler may raise FollowerStopped only then.
        self._times = times
        self._leases: dict[int, int] = {}  # Lease -> granted TTL, or -1
        self._next_note = 0.0

    def changes(self, is_over: Callable[[], bool]) -> Iterator[list[Item]]:
        """Yield new records of the bucket `key`, until `is_over` or `lost`. Raise EtcdError or FollowerStopped."""
        while not self.lost and not is_over():
            if time.monotonic() >= self._next_note:
                self._try_note_time()
            self.is_waiting = True
            try:
                response = self._watcher.read(LOOK_SECONDS)
            except TimeoutError:
                continue
            finally:
                self.is_waiting = False
            if response is None or response.canceled:
                self.lost = "the watch has ended" if response is None else cancel_text(response)
                return
            for revision, events in groupby(response.events, key=lambda event: event.kv.mod_revision):
                if revision != self.revision + 1:
                    self.lost = f"revision {self.revision + 1} is missing"
                    return
                yield self._encode(revision, list(events))
                self.revision = revision

    def note_time(self) -> int:
        """Note the current revision with the time, and return it. The time is that after the answer: no later write is
        in the revision."""
        revision = self._asking.kv.get(HEALTH_KEY).header.revision
        self._times.add(time.time_ns() // 1_000_000, revision)
        self._next_note = time.monotonic() + NOTE_SECONDS
        return revision

    def _try_note_time(self) -> None:
        """Note the time, or try again soon: a cluster without a leader has no new revisions either."""
        try:
            self.note_time()
        except EtcdError:  # The client has logged it.
            self._next_note = time.monotonic() + RETRY_SECONDS

    def take_leases(self) -> list[Item]:
        """Return the leases that keys were attached to, for the bucket `lease`."""
        leases, self._leases = self._leases, {}
        return sorted(
            (records.encode_lease_id(lease), records.encode_lease(lease_id=lease, ttl_seconds=ttl))
            for lease, ttl in leases.items()
            if ttl > 0
        )

    def close(self) -> None:
        self._watcher.close()

    def _encode(self, revision: int, events: list[kv_pb2.Event]) -> list[Item]:
        items = []
        for number, event in enumerate(events):
            is_deletion = event.type == kv_pb2.Event.DELETE
            kv = kv_pb2.KeyValue(key=event.kv.key) if is_deletion else event.kv
            items.append((encode_revision(revision, number, is_deletion), kv.SerializeToString()))
            if kv.lease and kv.lease not in self._leases:
                self._leases[kv.lease] = self._ask_ttl(kv.lease)
        return items

    def _ask_ttl(self, lease: int) -> int:
        try:
            return self._asking.lease.time_to_live(lease).grantedTTL
        except EtcdError:
            return -1  # A restore gives it a short one.
