"""Brings slow streams and unsynced watchers up to date, in bounded steps.

    stream     up to date  --outbox full, or transport blocked-->  slow (cursor)  --got all events-->  up to date
    watcher    old start revision, or outbox full  -->  UNSYNCED (cursor)  --got all events-->  ATTACHED

A step takes the first stream of the queue, and others with the same cursor; then the first watcher of the other queue,
and others whose cursor is in the range of revisions that is read for it. If they need more, they go to the end of their
queue, so none starves; and since the first one always advances, all of them finish. Every second step begins with the
watcher that is furthest behind. So it reaches the others, and from then on they share their reads.

A large revision is a job of many steps. Its streams or watchers are in no queue meanwhile. Large previous values
show only when they are loaded: then `load_previous` stops, and the revision is large for those watchers alone.
What a job has built beyond a stream's outbox waits in unsent.py, and is sent before that stream's watchers go on.

Older events are made for each stream, so a step first asks `has_room`. If refused, the stream is paused: what was
refused is in no queue until `resume`. The size of a large revision is not known before. So its response is built within
`find_response_limit`; a larger one is measured, and built again when `has_room` agrees.

Nothing is read above `Delivery.revision`: newer changes come with the next notify.

Upstream: watchableStore.syncWatchers, syncVictimsLoop (512 watchers and 1,000 revisions a round).
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from etcdkit.base.errors import Compacted
from etcdkit.base.host.memory_limit import UNLIMITED_BYTES
from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.backlog import Backlog
from etcdkit.state.watch.change_list import ChangesByRange, cut_at_revision
from etcdkit.state.watch.delivery import JOINED_BYTES_MAX, OUTBOX_BYTES_HIGH, OUTBOX_BYTES_MAX, Delivery
from etcdkit.state.watch.event import LARGE_PREVIOUS_BYTES, PREV_KV, ChangeSource, Unit, WatchEvent, load_previous
from etcdkit.state.watch.history_reader import HistoryReader
from etcdkit.state.watch.large_revision import LargeRevision
from etcdkit.state.watch.response import CANCELED, encode_compact_revision
from etcdkit.state.watch.unsent import UnsentResponses
from etcdkit.state.watch.watcher import (
    ATTACHED,
    BLOCKED,
    CLOSED,
    GONE,
    NO_REVISION,
    SLOW,
    SLOW_CLIENT_TICKS,
    UNSYNCED,
    UP_TO_DATE,
    Stream,
    Watcher,
)
from etcdkit.state.watch.watcher_group import WatcherGroup

# Upstream's number for one round.
SYNC_WATCHERS_MAX: Final = 512
# Previous values that one step reads from the disk for a watcher, plus one for each change since the last step. Without
# those, it would never catch up with the writes.
PREVIOUS_DISK_READS_MAX: Final = 8
# The most that one step puts into all outboxes together, so that it takes milliseconds.
STEP_BYTES_MAX: Final = 16 << 20
# Changes are delivered in parts of at least this size, even if a stream has thousands of watchers.
PART_BYTES_MIN: Final = 4096
# A client that takes less, about a second, reads at once. In ticks, so that a pause of the member does not count.
MOMENT_TICKS: Final = 10

# Arguments: a stream's id; the bytes that its outbox would have; whether it was up to date a moment ago.
type HasRoom = Callable[[int, int, bool], bool]


def always_has_room(stream_id: int, size_bytes: int, is_recent: bool) -> bool:
    return True


def part_bytes(room_bytes: int, watcher_count: int) -> int:
    """Return the bytes of changes to deliver at once: fewer if a stream has many watchers, as each may get a copy."""
    return max(room_bytes // max(watcher_count, 1), PART_BYTES_MIN)


class UnsyncedWatchers:
    """The queues of slow streams and unsynced watchers."""

    def __init__(
        self, index: WatcherGroup, delivery: Delivery, source: ChangeSource, backlog: Backlog, history: HistoryReader
    ) -> None:
        self.has_room: HasRoom = always_has_room
        self.find_response_limit: Callable[[], int] = lambda: UNLIMITED_BYTES
        self._history = history
        self._ticks = 0
        self._index = index
        self._delivery = delivery
        self._source = source
        self._backlog = backlog  # Invariant: recording if and only if some stream is slow.
        self._slow_count = 0
        self._streams: deque[Stream] = deque()  # Invariant: those with is_queued are here or in a job.
        self._watchers: deque[Watcher] = deque()  # Invariant: each at most once; some may be GONE.
        # Invariant: the first `unsent_revisions` of them are for new revisions; the others for old ones.
        self._jobs: deque[Iterator[None]] = deque()
        self._unsent = UnsentResponses()
        self._prefers_oldest = False
        self._new_changes = 0  # since the last step, if watchers are queued
        self.unsent_revisions = 0
        self.compacted_count = 0  # watchers canceled by compaction since the last sync_step

    @property
    def has_work(self) -> bool:
        return bool(self._streams or self._watchers or self._jobs)

    @property
    def slow_count(self) -> int:
        return self._slow_count

    def tick(self) -> None:
        self._ticks += 1
        self._unsent.drop_idle(self._ticks)
        self._history.forget()

    # -- entering and leaving

    def add(self, watcher: Watcher, cursor: int) -> None:
        """Queue a watcher that needs all events from `cursor` on."""
        watcher.cursor = cursor
        if watcher.state != UNSYNCED:
            watcher.state = UNSYNCED
            watcher.stream.unsynced_count += 1
        self._watchers.append(watcher)

    def record(self, changes: Sequence[Change]) -> None:
        if self._watchers:
            self._new_changes += len(changes)
        if self._backlog.is_recording:
            self._backlog.append(changes)

    def skip(self) -> None:
        """Revisions up to the current one were not recorded: there were no watchers, or it is large."""
        if self._backlog.is_recording:
            self._backlog.start(self._delivery.revision + 1)

    def lag(self, stream: Stream, cursor: int, not_recorded: Sequence[Change]) -> None:
        """An up-to-date stream becomes slow: it gets the events from `cursor` on through `step_streams` only."""
        stream.become(SLOW)
        self._add_slow(stream, cursor, not_recorded)
        self._enqueue(stream)

    def _add_slow(self, stream: Stream, cursor: int, not_recorded: Sequence[Change]) -> None:
        stream.cursor = cursor
        stream.blocked_ticks = 0
        self._slow_count += 1
        if not self._backlog.is_recording:
            self._backlog.start(cursor)
            self._backlog.append(not_recorded)

    def block(self, stream: Stream) -> None:
        if stream.state == UP_TO_DATE:
            self._add_slow(stream, self._delivery.revision + 1, ())
        stream.become(BLOCKED)
        stream.blocked_at_tick, stream.encoding_ticks = self._ticks, 0

    def unblock(self, stream: Stream) -> None:
        stream.become(SLOW)
        stream.read_ticks = self._ticks - stream.blocked_at_tick
        stream.has_slow_client = stream.read_ticks - stream.encoding_ticks >= SLOW_CLIENT_TICKS
        stream.blocked_ticks += stream.read_ticks
        self._enqueue(stream)
        self._requeue_waiting(stream)

    def resume(self, stream: Stream) -> None:
        stream.is_paused = False
        self._enqueue(stream)
        self._requeue_waiting(stream)

    def close(self, stream: Stream) -> None:
        if stream.state != UP_TO_DATE:
            self._remove_slow()
        stream.become(CLOSED)

    def start_over(self, streams: Sequence[Stream]) -> None:
        """The store was replaced: forget all positions. Only streams with a blocked transport stay slow."""
        self._backlog.stop()
        self._history.forget()
        self._streams.clear()
        self._watchers.clear()
        self._jobs.clear()
        self._unsent.clear()
        self.unsent_revisions = 0
        self._slow_count = 0
        for stream in streams:
            stream.waiting = []
            stream.lost_below = NO_REVISION
            stream.is_queued = False
            if stream.state == SLOW:
                stream.become(UP_TO_DATE)
            elif stream.is_blocked:
                self._add_slow(stream, self._delivery.revision + 1, ())
                stream.blocked_at_tick, stream.encoding_ticks = self._ticks, 0

    def _enqueue(self, stream: Stream) -> None:
        if stream.state == SLOW and not stream.is_queued:
            stream.is_queued = True
            self._streams.append(stream)

    def _make_up_to_date(self, stream: Stream) -> None:
        stream.become(UP_TO_DATE)
        self._remove_slow()
        self._requeue_waiting(stream)

    def _remove_slow(self) -> None:
        self._slow_count -= 1
        if not self._slow_count:
            self._backlog.stop()

    def _requeue_waiting(self, stream: Stream) -> None:
        waiting, stream.waiting = stream.waiting, []
        self._watchers.extend(waiting)

    def _maybe_admit(self, stream: Stream, size_bytes: int, is_recent: bool) -> bool:
        """Return whether there is memory for so many bytes of older events. If not, pause the stream."""
        if self.has_room(stream.stream_id, stream.outbox_bytes + size_bytes, is_recent):
            return True
        stream.is_paused = True
        return False

    # -- large revisions

    def add_large(self, streams: Iterable[Stream]) -> None:
        """The newest revision is large: streams that are up to date become slow, until a job has sent it to them."""
        revision = self._delivery.revision
        batch = dict.fromkeys([stream for stream in streams if stream.state == UP_TO_DATE])
        if batch:
            # An interrupted job keeps its unfinished response, which may have taken the free memory.
            self._jobs.appendleft(self._streams_job(batch, revision, interrupts=bool(self._jobs)))
            self.unsent_revisions += 1
        for stream in batch:
            stream.is_queued = True
            self.lag(stream, revision, ())
        self.skip()

    def step_job(self) -> None:
        """Run one step of the first job."""
        if self._jobs:
            try:
                next(self._jobs[0])
            except StopIteration:
                self._jobs.popleft()
                self.unsent_revisions = max(self.unsent_revisions - 1, 0)

    def _streams_job(self, batch: dict[Stream, None], revision: int, *, interrupts: bool) -> Iterator[None]:
        self._unsent.clear()  # this pass needs their memory
        cursor = revision
        is_recent = all(_is_recent(stream) for stream in batch)
        bytes_max = self.find_response_limit() if is_recent and not interrupts else OUTBOX_BYTES_MAX
        with suppress(Compacted):  # the next step cancels their watchers
            yield from self._delivery.deliver_steps(revision, self._source.slices_of(revision), batch, bytes_max)
            cursor += 1
        for stream in batch:
            stream.cursor = cursor
            stream.is_queued = False
            self._enqueue(stream)

    def _slow_streams_job(self, batch: dict[Stream, None], revision: int) -> Iterator[None]:
        """Ask for room only now, when the responses of the earlier jobs are counted."""
        for stream in batch:
            stream.is_queued = False
        admitted = self._admit_streams({stream: None for stream in batch if stream.state != CLOSED}, OUTBOX_BYTES_MAX)
        for stream in admitted:
            stream.is_queued = True
        if admitted:
            yield from self._streams_job(admitted, revision, interrupts=False)

    def _watchers_job(self, members: list[Watcher], revision: int) -> Iterator[None]:
        unsent_bytes = self._unsent.trim(JOINED_BYTES_MAX // 2)
        large = self._delivery.begin_large(revision, self.find_response_limit(), unsent_bytes)
        with suppress(Compacted):  # the next step cancels them
            yield from self._encode_large(large, members)
            admitted: list[Watcher] = []
            for watcher in members:
                group = _group_of(watcher)
                if group in large.postponed or watcher.state != UNSYNCED:
                    continue
                if not large.is_dropped(group):
                    units = large.units(group)
                    if not self._maybe_send_large(watcher, units):
                        self._unsent.add(watcher, units[0])
                elif _can_receive(watcher) and self._maybe_admit(watcher.stream, large.first_bytes, _was_live(watcher)):
                    admitted.append(watcher)
            self._unsent.drop_idle(self._ticks)
            self._unsent.trim(min(JOINED_BYTES_MAX, self.find_response_limit()))
            if admitted:
                yield from self._send_measured(admitted, revision)
        self._watchers.extend(members)

    def _maybe_send_large(self, watcher: Watcher, units: list[Unit]) -> bool:
        """Send the response for the revision of the watcher's cursor, if it has one; return whether it has advanced."""
        if units and not _can_receive(watcher):
            return False
        if self._send_to(watcher, units, watcher.cursor, _was_live(watcher)) is not None:
            return False
        watcher.cursor += 1
        return True

    def _send_measured(self, admitted: list[Watcher], revision: int) -> Iterator[None]:
        large = self._delivery.begin_large(revision, UNLIMITED_BYTES)
        yield from self._encode_large(large, admitted)
        units = large.units(_group_of(admitted[0]))
        for watcher in admitted:
            if _can_receive(watcher) and self._delivery.send_to(watcher, units, revision) is None:
                watcher.cursor = revision + 1

    def _encode_large(self, large: LargeRevision, members: list[Watcher]) -> Iterator[None]:
        for changes in self._source.slices_of(large.revision):
            groups = dict.fromkeys([_group_of(watcher) for watcher in members if watcher.state == UNSYNCED])
            if not groups:
                return
            by_key = ChangesByRange(changes, [(key, end) for key, end, _ in groups])
            for key, end, bits in groups:
                if (key, end, bits) not in large.postponed:
                    yield from large.add_steps((key, end, bits), by_key.select(key, end, large.revision), bits)
            yield

    # -- streams

    def step_streams(self) -> None:
        """Advance the first stream of the queue, and others with the same cursor."""
        batch: dict[Stream, None] = {}
        cursor = 0
        for _ in range(min(len(self._streams), SYNC_WATCHERS_MAX)):
            stream = self._streams.popleft()
            stream.is_queued = False
            if stream.state != SLOW:
                continue
            if stream.cursor > self._delivery.revision:
                self._make_up_to_date(stream)
            elif stream.cursor < stream.lost_below and not self._backlog.holds(stream.cursor):
                self._cancel_attached(stream)
                self._make_up_to_date(stream)
            elif stream.outbox_bytes >= OUTBOX_BYTES_HIGH or (batch and stream.cursor != cursor):
                self._enqueue(stream)
            else:
                cursor = stream.cursor
                batch[stream] = None
        if batch:
            self._move_streams(batch, cursor)

    def _move_streams(self, batch: dict[Stream, None], cursor: int) -> None:
        if not self._backlog.holds(cursor) and cursor < self._source.oldest_watchable:
            for stream in batch:
                self._cancel_attached(stream)
                self._make_up_to_date(stream)
            return
        if self._source.is_large_revision(cursor):
            for stream in batch:
                stream.is_queued = True
            self._jobs.append(self._slow_streams_job(batch, cursor))
            return
        changes, last = self._history.read(cursor, self._delivery.revision)
        batch = self._admit_streams(batch, sum([len(change.kv_bytes) for change in changes]))
        if not batch:
            return
        count = self._deliver_parts(changes, batch)
        for stream in batch:
            stream.cursor = changes[count].revision if count < len(changes) else last + 1
            if stream.cursor > self._delivery.revision:
                self._make_up_to_date(stream)
            else:
                self._enqueue(stream)

    def _admit_streams(self, batch: dict[Stream, None], size_bytes: int) -> dict[Stream, None]:
        admitted: dict[Stream, None] = {}
        for stream in batch:
            if self._maybe_admit(stream, min(size_bytes, _portion_bytes(stream)), _is_recent(stream)):
                admitted[stream] = None
        return admitted

    def _deliver_parts(self, changes: list[Change], batch: dict[Stream, None]) -> int:
        """Deliver changes in parts, until a stream has most of its portion; return how many."""
        portion_bytes = min([_portion_bytes(stream) for stream in batch])
        bytes_max = part_bytes(portion_bytes, max([len(stream.watchers) for stream in batch]))
        count = 0
        while count < len(changes):
            start, count = count, cut_at_revision(changes, count, bytes_max)
            self._delivery.deliver(changes[start:count], batch)
            sizes = [stream.outbox_bytes for stream in batch]
            if 2 * max(sizes) > portion_bytes or sum(sizes) > STEP_BYTES_MAX:
                break
        return count

    def _cancel_attached(self, stream: Stream) -> None:
        for watcher in list(stream.watchers.values()):
            if watcher is not None and watcher.state == ATTACHED:
                self._index.detach(watcher)
                self._cancel_compacted(watcher)

    # -- watchers

    def step_watchers(self) -> None:
        """Advance the first watcher of the queue, and others whose cursor is in the revisions that are read for it."""
        if self._prefers_oldest and self._watchers:
            oldest = min(islice(self._watchers, SYNC_WATCHERS_MAX), key=lambda watcher: watcher.cursor)
            self._watchers.remove(oldest)
            self._watchers.appendleft(oldest)
        self._prefers_oldest = not self._prefers_oldest
        members: list[Watcher] = []
        changes: list[Change] = []
        first = last = 0
        is_large = False
        for _ in range(min(len(self._watchers), SYNC_WATCHERS_MAX)):
            watcher = self._watchers.popleft()
            if not self._is_ready(watcher):
                continue
            if not members:
                first = watcher.cursor
                is_large = first == watcher.large_revision or self._source.is_large_revision(first)
                changes, last = ([], first) if is_large else self._history.read(first, self._delivery.revision)
            if first <= watcher.cursor <= last:
                members.append(watcher)
            else:
                self._watchers.append(watcher)
        if is_large and self._jobs:  # those that come meanwhile share the next job
            self._watchers.extend(members)
        elif is_large:
            self._jobs.append(self._watchers_job(members, first))
        elif members:
            self._move_watchers(members, changes, last)
        self._new_changes = 0

    def _is_ready(self, watcher: Watcher) -> bool:
        """Return whether the watcher can get events now. If not, it is queued again, attached, canceled or dropped."""
        stream = watcher.stream
        if watcher.state != UNSYNCED:
            return False
        if stream.is_blocked:
            stream.waiting.append(watcher)
        elif watcher.cursor > self._delivery.revision:
            self._finish(watcher)
        elif watcher.cursor < max(self._source.oldest_watchable, stream.lost_below):
            stream.unsynced_count -= 1
            self._cancel_compacted(watcher)
        elif stream.is_paused:
            stream.waiting.append(watcher)
        elif stream.outbox_bytes >= OUTBOX_BYTES_HIGH:
            self._watchers.append(watcher)
        elif self._unsent.holds(stream):
            self._unsent.send(stream, self._maybe_send_large)
            self._watchers.append(watcher)
        else:
            return True
        return False

    def _move_watchers(self, members: list[Watcher], changes: list[Change], last: int) -> None:
        by_key = ChangesByRange(changes, [(watcher.key, watcher.range_end) for watcher in members])
        made: dict[tuple[bytes, bytes | None, int, int], tuple[list[Unit], int]] = {}
        put_bytes = 0
        for watcher in members:
            if put_bytes > STEP_BYTES_MAX or watcher.cursor == watcher.large_revision:
                self._watchers.append(watcher)
                continue
            what = (watcher.key, watcher.range_end, watcher.bits, watcher.cursor)
            if what not in made:
                if made and watcher.bits & PREV_KV and self._history.is_step_overdue:
                    self._watchers.append(watcher)
                    continue
                events = by_key.select(watcher.key, watcher.range_end, watcher.cursor)
                if events and watcher.stream.outbox_bytes >= OUTBOX_BYTES_HIGH:  # they would be encoded in vain
                    watcher.cursor = events[0].revision
                    self._watchers.append(watcher)
                    continue
                made[what] = self._encode(events, watcher.bits, last)
                if made[what][1] < watcher.cursor:
                    put_bytes += LARGE_PREVIOUS_BYTES
            units, reached = made[what]
            if reached < watcher.cursor:
                watcher.large_revision = watcher.cursor
            before = watcher.stream.outbox_bytes
            rest = self._send_to(watcher, units, reached)
            put_bytes += watcher.stream.outbox_bytes - before + (0 if rest is None else rest.size)
            watcher.cursor = reached + 1 if rest is None else rest.first_revision
            if watcher.cursor > self._delivery.revision:
                self._finish(watcher)
            else:
                self._watchers.append(watcher)

    def _send_to(self, watcher: Watcher, units: list[Unit], last: int, is_recent: bool = False) -> Unit | None:
        """As `Delivery.send_to`, if there is memory."""
        if units:
            size_bytes = max(units[0].size, min(sum([unit.size for unit in units]), OUTBOX_BYTES_HIGH))
            if not self._maybe_admit(watcher.stream, size_bytes, is_recent):
                return units[0]
        return self._delivery.send_to(watcher, units, last)

    def _encode(self, events: list[WatchEvent], bits: int, last: int) -> tuple[list[Unit], int]:
        """Return units, and the last revision that they cover: below `last` if previous values end the step."""
        if bits & PREV_KV:
            disk_reads_max = PREVIOUS_DISK_READS_MAX + self._new_changes
            count, _ = load_previous(events, bits, self._history, OUTBOX_BYTES_HIGH, disk_reads_max)
            if count < len(events):
                return self._delivery.encode(events[:count], bits), events[count].revision - 1
        return self._delivery.encode(events, bits), last

    def _finish(self, watcher: Watcher) -> None:
        """The watcher has all events: from now on it gets new ones together with its stream."""
        stream = watcher.stream
        if stream.state != UP_TO_DATE:
            # The stream's cursor is behind the watcher's: if attached now, the watcher would get events twice.
            stream.waiting.append(watcher)
            return
        stream.unsynced_count -= 1
        self._index.attach(watcher)

    def _cancel_compacted(self, watcher: Watcher) -> None:
        # As upstream, this header has no revision, and the watch id stays in use until the client cancels it.
        delivery, stream = self._delivery, watcher.stream
        watcher.state = GONE
        stream.watchers[watcher.watch_id] = None
        stream.progress_watchers.pop(watcher.watch_id, None)  # `Progress` may keep its stream: that costs nothing
        self.compacted_count += 1
        compacted = encode_compact_revision(self._source.compact_revision)
        data = delivery.header_without_revision() + watcher.id_field + CANCELED + compacted
        delivery.put(stream, data, len(data))


def _group_of(watcher: Watcher) -> tuple[bytes, bytes | None, int]:
    return watcher.key, watcher.range_end, watcher.bits


def _can_receive(watcher: Watcher) -> bool:
    stream = watcher.stream
    return watcher.state == UNSYNCED and not stream.is_blocked and stream.outbox_bytes < OUTBOX_BYTES_HIGH


def _is_recent(stream: Stream) -> bool:
    return stream.blocked_ticks < MOMENT_TICKS


def _was_live(watcher: Watcher) -> bool:
    """Return whether the watcher was up to date a moment ago, until the revision of its cursor."""
    return watcher.left_at == watcher.cursor and _is_recent(watcher.stream)


def _portion_bytes(stream: Stream) -> int:
    """Return what a stream gets in one step. A slow client holds it for long; a fast one must outrun the writes."""
    return OUTBOX_BYTES_HIGH if stream.read_ticks >= MOMENT_TICKS else OUTBOX_BYTES_MAX
