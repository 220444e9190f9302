"""Compares what clients were told with the history that a watch at each member reports.

The campaign's model keeps every revision of every key, which a store of 500 MB does not allow. This keeps checksums.
"""

import itertools
import time
from collections import Counter
from zlib import crc32

from etcdkit.pb.kv_pb2 import Event

# The value of each key below it begins with the number of its put.
NUMBERED = b"data/"
NUMBER_BYTES = 12


class Ledger:
    def __init__(self, size):
        self.counts = Counter()  # of successful operations, by kind
        self.watched = [1] * size  # the last revision that each member's watch has reported
        self.keys = {}  # key -> (revision, checksum) at the newest reported revision
        self._numbers = itertools.count(1)
        self._history = {}  # revision -> hash of its events
        self._applied = {}  # number of a put -> (revision, checksum)
        self._acknowledged = {}  # the same, until a watch has confirmed it
        self._leased_until = {}  # key -> the time until which its lease was promised
        self._deleted_at = {}

    def new_value(self, content):
        return b"%0*d" % (NUMBER_BYTES, next(self._numbers)) + content

    def acknowledge(self, value, revision):
        self.counts["puts"] += 1
        self._acknowledged[int(value[:NUMBER_BYTES])] = (revision, crc32(value))

    def promise(self, key, until):
        self._leased_until[key] = max(until, self._leased_until.get(key, 0))

    def report(self, member, events):
        """Take one response of a watch of all keys. Each revision has an event, so a missing number is a gap."""
        for revision, group in itertools.groupby(events, lambda event: event.kv.mod_revision):
            last, changes = self.watched[member], list(group)
            assert revision == last + 1, f"the watch at m{member} went from revision {last} to {revision}"
            self.watched[member] = revision
            digest = hash(tuple((event.type, event.kv.key, crc32(event.kv.value)) for event in changes))
            if revision not in self._history:
                self._history[revision] = digest
                for event in changes:
                    self._apply(event)
            assert self._history[revision] == digest, f"m{member} has other events at revision {revision}"

    def _apply(self, event):
        kv = event.kv
        if event.type == Event.DELETE:
            del self.keys[kv.key]
            if kv.key in self._leased_until:
                self._deleted_at[kv.key] = time.monotonic()
            return
        self.keys[kv.key] = (kv.mod_revision, crc32(kv.value))
        if kv.key.startswith(NUMBERED):
            number = int(kv.value[:NUMBER_BYTES])
            assert number not in self._applied, f"put {number} was applied twice"
            self._applied[number] = self.keys[kv.key]

    def check(self):
        """Judge what the watches have reached. A late event makes a lease seem longer, never shorter."""
        for number, told in list(self._acknowledged.items()):
            if told[0] <= max(self.watched):
                assert self._applied.get(number) == told, f"put {number}, acknowledged at revision {told[0]}, is lost"
                del self._acknowledged[number]
        for key, deleted_at in self._deleted_at.items():
            early = self._leased_until[key] - deleted_at
            assert early <= 0, f"the lease of {key} ended {early:.3f} s early"

    def has_leased_keys(self):
        return not self._leased_until.keys().isdisjoint(self.keys)

    async def check_content(self, client):
        """Compare a store with the history. The load has ended, and the watches have caught up."""
        self.check()
        assert not self._acknowledged, f"acknowledged puts are lost: {self._acknowledged}"
        found = await client.kv.get(b"\0", range_end=b"\0")
        assert {kv.key: (kv.mod_revision, crc32(kv.value)) for kv in found.kvs} == self.keys
