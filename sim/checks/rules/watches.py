"""What a watchable store promises besides the right events, which sim.checks.watch_record checks.

Rules
  * Older events need a grant of memory, and stay near its size. A blocked stream gets no events.
  * Outboxes, responses, fragments and the backlog keep their limits. A large revision is sent by a job.
  * A progress request gets one response, as soon as its stream is synced. Notifications keep their interval.
  * A client is slow if it has not read for 30 ticks. The member's own encoding does not count.
  * The store counts the watches that its responses tell of. Each header names the member and its term.
  * Compactions wait as sim.rules.history_holds says.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, auto
from math import inf
from typing import Final

from etcdkit.pb import rpc_pb2
from etcdkit.state.mvcc.store import Store
from etcdkit.state.watch.watchable_store import WatchableStore
from sim.checks.rules.history_holds import ROUNDING_SECONDS, HeldCompaction, Lag
from sim.faults.cues import Rare

WHOLE_STREAM: Final = -1  # as a watch id
OUTBOX_BYTES: Final = 4 << 20
JOINED_BYTES: Final = 1 << 20
PREVIOUS_BYTES: Final = 4 << 20  # of one revision
ENVELOPE_BYTES: Final = 100
SLOW_TICKS: Final = 30
MOMENT_TICKS: Final = 10
EARLY_SECONDS: Final = 0.05

type Sized = tuple[rpc_pb2.WatchResponse, int]  # with its bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchedMember:
    """A watchable store, its settings, and its way to the run."""

    watches: WatchableStore
    store: Store
    get_header: Callable[[], tuple[int, int, int]]  # cluster, member, term
    fragment_bytes: int
    backlog_bytes: int
    progress_seconds: float
    fail: Callable[[str], None]
    give: Callable[[Rare], None]


class EventSource(Enum):
    """What has made the output."""

    NEW_EVENTS = auto()
    STEP = auto()
    JOB = auto()  # a step, while a large revision is sent
    NEW_JOB = auto()  # the same for a new revision


@dataclass(slots=True)
class _Watch:
    request: rpc_pb2.WatchCreateRequest
    began_compacted: bool
    notified_at: float = -inf


@dataclass(slots=True)
class StreamRecord:
    watches: dict[int, _Watch] = field(default_factory=dict)
    lag: Lag = field(default_factory=Lag)
    is_blocked: bool = False
    is_paused: bool = False
    wants_progress: bool = False
    may_owe_progress: bool = False  # a restore syncs a stream without watches, and answers nothing
    blocked_ticks: int = 0
    was_long_blocked: bool = False  # and has had no step since
    unused_grants: int = 0
    granted_bytes: int = -1  # in this step; -1: no grant


class WatchRules:
    """See the top of the file."""

    def __init__(self, member: WatchedMember, clock: Callable[[], float]) -> None:
        self._member = member
        self._watches, self._store, self._fail = member.watches, member.store, member.fail
        self._clock = clock
        self.streams: dict[int, StreamRecord] = {}  # by their numbers in the store
        self.creating = rpc_pb2.WatchCreateRequest()
        self._source = EventSource.NEW_EVENTS
        self._ticked_at = clock()
        self._held: HeldCompaction | None = None
        self._compaction = self._store.compaction  # a restore replaces it

    # -- the transport and the memory

    def note_blocked(self, stream: StreamRecord, *, is_encoding: bool) -> None:
        stream.is_blocked, stream.blocked_ticks, stream.lag.waits_for_client = True, 0, not is_encoding

    def check_unblocked(self, number: int) -> None:
        stream = self.streams[number]
        lag, is_slow = stream.lag, self._watches.has_slow_client(number)
        if not lag.was_restored:  # a restore starts the count again
            if is_slow != (lag.waits_for_client and stream.blocked_ticks >= SLOW_TICKS):
                self._fail(f"takes a client for {'slow' if is_slow else 'fast'}: {stream}")
            stream.was_long_blocked = stream.blocked_ticks >= MOMENT_TICKS
        stream.is_blocked, lag.waits_for_client, lag.has_slow_client = False, False, is_slow

    def check_claim(self, stream: StreamRecord, size_bytes: int, *, is_recent: bool, has_room: bool) -> None:
        if is_recent and stream.was_long_blocked and not stream.lag.was_restored:
            self._fail(f"prefers a stream that has long been behind: {stream}")
        if has_room:
            stream.unused_grants += 1
            stream.granted_bytes = max(stream.granted_bytes, size_bytes)
        else:
            stream.is_paused = True

    # -- output

    def begin_step(self) -> None:
        catch_up = self._watches._catch_up
        has_job = catch_up._jobs or catch_up._unsent._by_stream
        self._source = (
            EventSource.NEW_JOB if catch_up.unsent_revisions else EventSource.JOB if has_job else EventSource.STEP
        )

    def note_restore(self) -> None:
        if self._compaction is not self._store.compaction:
            self._compaction = self._store.compaction
            for stream in self.streams.values():
                stream.lag.was_restored = True
                stream.may_owe_progress = stream.may_owe_progress or not stream.watches

    def check_outbox(self, stream: StreamRecord, outbox: list[Sized]) -> None:
        with_events, expected = [], self._member.get_header()
        for response, size in outbox:
            header = response.header
            if (header.cluster_id, header.member_id, header.raft_term) != expected:
                self._fail(f"sends a watch the header {header}, not {expected}")
            if response.events:
                with_events.append((response, size))
            else:
                self._check_notice(stream, response)
        if with_events:
            self._check_grant(stream, with_events)
            self._check_sizes(stream, with_events)

    def end_output(self) -> None:
        count = 0
        for number, stream in self.streams.items():
            count += len(stream.watches)
            if stream.wants_progress and not stream.may_owe_progress and self._watches.is_synced(number):
                self._fail("does not answer the progress request of a synced stream")
            if self._source is not EventSource.NEW_EVENTS:
                stream.granted_bytes, stream.was_long_blocked = -1, False
        self._source = EventSource.NEW_EVENTS
        if count != self._watches.watcher_count or (count and not self._store.is_watched):
            self._fail(f"has {count} watches, counts {self._watches.watcher_count}, and holds {self._store.watch_hold}")
        if self._watches.backlog_bytes > self._member.backlog_bytes:
            self._fail(f"has a backlog of {self._watches.backlog_bytes} bytes")

    def _check_notice(self, stream: StreamRecord, response: rpc_pb2.WatchResponse) -> None:
        watch_id = response.watch_id
        if response.created:
            is_compacted = 0 < self.creating.start_revision < self._store.compact_revision
            stream.watches[watch_id] = _Watch(self.creating, is_compacted)
        elif response.canceled:
            ended = stream.watches.pop(watch_id, None)
            if response.compact_revision and not (ended and ended.began_compacted):
                self._member.give(Rare.WATCH_LOSES_HISTORY)
                if not stream.lag.may_lose_history:
                    self._fail(f"compacts what a watch needs too early: {stream.lag}")
        elif watch_id == WHOLE_STREAM:
            if not stream.wants_progress:
                self._fail("answers a progress request that it has not got")
            stream.wants_progress = False
        else:
            watch, now = stream.watches[watch_id], self._clock()
            is_due = now - watch.notified_at + EARLY_SECONDS + ROUNDING_SECONDS >= self._member.progress_seconds
            if not (is_due and watch.request.progress_notify):
                self._fail(f"sends a progress notification at {now} to {watch}")
            watch.notified_at = now

    def _check_grant(self, stream: StreamRecord, outbox: list[Sized]) -> None:
        """A job asks in an earlier step than it sends, and it sends to a stream that was blocked meanwhile."""
        if self._source in (EventSource.STEP, EventSource.JOB):
            stream.unused_grants -= 1
            if stream.unused_grants < 0 or (self._source is EventSource.STEP and stream.granted_bytes < 0):
                self._fail("sends older events without a grant")
        if stream.is_blocked and self._source in (EventSource.NEW_EVENTS, EventSource.STEP):
            self._fail("sends events to a blocked stream")
        if self._source is EventSource.STEP:
            # A grant is an estimate without previous values, and a revision is never cut.
            last = {response.watch_id: response.events[-1].kv.mod_revision for response, _ in outbox}
            sizes: Counter[int] = Counter()
            for response, _ in outbox:
                earlier = [event.kv for event in response.events if event.kv.mod_revision < last[response.watch_id]]
                sizes[response.watch_id] += sum([len(kv.value) for kv in earlier])
            if max(sizes.values()) > 2 * stream.granted_bytes >= 0:
                self._fail(f"sends {sizes} bytes for a grant of {stream.granted_bytes}")

    def _check_sizes(self, stream: StreamRecord, outbox: list[Sized]) -> None:
        fragment_bytes = self._member.fragment_bytes
        units: dict[tuple[int, int], list[Sized]] = {}  # the fragments of a response
        for response, size in outbox:
            units.setdefault((response.watch_id, response.header.revision), []).append((response, size))
            events, request = response.events, stream.watches[response.watch_id].request
            if size > JOINED_BYTES + ENVELOPE_BYTES and events[0].kv.mod_revision != events[-1].kv.mod_revision:
                self._fail(f"joins revisions to a response of {size} bytes")
            if size > fragment_bytes and len(events) > 1 and request.fragment:
                self._fail(f"sends a fragment of {size} bytes")
        sizes = [sum([size for _, size in unit]) for unit in units.values()]
        if sum(sizes) - max(sizes) > OUTBOX_BYTES:
            self._fail(f"fills an outbox with responses of {sizes} bytes")
        for unit, size in zip(units.values(), sizes, strict=True):
            if len(unit) > 1 and size + ENVELOPE_BYTES < fragment_bytes:
                self._fail(f"cuts a response of {size} bytes into fragments")
            if size > PREVIOUS_BYTES and self._source in (EventSource.NEW_EVENTS, EventSource.STEP):
                previous = [len(event.prev_kv.value) for response, _ in unit for event in response.events]
                if sum(previous[:-1]) > PREVIOUS_BYTES:
                    self._fail(f"loads previous values of {previous} bytes at once")
        if self._source is EventSource.NEW_EVENTS:
            for response, _ in outbox:
                events, count = response.events, self._store.slice_kvs
                if len(events) > count and events[0].kv.mod_revision == events[count].kv.mod_revision:
                    self._fail(f"encodes a revision of more than {count} events at once")

    # -- time

    def check_tick(self, now: float, is_quota_near: bool) -> None:
        """The store has just had this tick."""
        seconds, self._ticked_at, behind = now - self._ticked_at, now, []
        for number, stream in self.streams.items():
            stream.blocked_ticks += 1
            stream.lag.waits_for_memory = stream.is_paused and not stream.is_blocked
            if self._watches.is_synced(number):
                stream.lag.end()
            else:
                stream.lag.add(seconds, is_quota_near)
                behind.append(stream.lag)
        if not behind and self._watches.backlog_bytes:
            self._fail("keeps a backlog that no stream needs")
        hold = self._store.watch_hold
        if hold >= self._store.compact_revision:
            return
        if self._held is None or self._held.revision != hold:
            self._held = HeldCompaction(hold)
        self._held.add(seconds, behind)
        if self._held.is_overdue(behind, is_quota_near):
            self._fail(f"holds the compacted revision {hold} too long for {behind}")
