"""Writes watch responses into the outboxes of streams: each body is made once, each outbox has a limit.

    changes --index.match--> {range: events}   --encode_units--> units --+--> outbox of stream 1
                                                                          +--> outbox of stream 2 ...

An outbox holds the responses since the caller last took them: those of one turn. Responses beyond its limit are not
made: their watchers are detached and reported in `late`, to be synced on their own. If an outbox is empty, at least one
watcher gets its response, however large it is, so every watcher advances. Bodies that join several events have a common
limit, too, and so have previous values and the wait for them: beyond it, watchers are synced on their own.

The header of a response with events has a revision up to which the watcher then has all events, because clients resume
after it. That is the current revision only once the watcher has caught up.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Final

from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.event import PREV_KV, PreviousValues, Unit, WatchEvent, encode_units, load_previous
from etcdkit.state.watch.large_revision import LargeRevision
from etcdkit.state.watch.response import Fanout, Item, encode_header
from etcdkit.state.watch.watcher import UP_TO_DATE, Bucket, Stream, Watcher
from etcdkit.state.watch.watcher_group import WatchedRange, WatcherGroup

# An outbox of this size gets no further revisions until it is taken and written.
OUTBOX_BYTES_HIGH: Final = 1 << 20
# The limit of an outbox. Only a single larger response may exceed it.
OUTBOX_BYTES_MAX: Final = 4 << 20

# The next two are not Final, so that tests can change them in the compiled module.
# Bodies that join several events are made for each watcher group: at most about this many bytes at a time.
JOINED_BYTES_MAX = 16 << 20
# The previous values that one delivery loads for all watcher groups: at most about this many bytes.
PREVIOUS_BYTES_MAX = 16 << 20

assert OUTBOX_BYTES_HIGH < OUTBOX_BYTES_MAX


class Delivery:
    """Writes responses into outboxes."""

    def __init__(
        self,
        index: WatcherGroup,
        source: PreviousValues,
        *,
        cluster_id: int,
        member_id: int,
        fragment_bytes_max: int,
        get_term: Callable[[], int],
    ) -> None:
        self._index = index
        self._source = source
        self._cluster_id = cluster_id
        self._member_id = member_id
        self._fragment_bytes_max = fragment_bytes_max
        self.revision = 0  # the current revision
        self._get_term = get_term
        self._header = b""
        self._header_revision = self._header_term = -1  # Invariant: the values in _header.
        self.filled: list[Stream] = []  # Invariant: the streams whose outbox is not empty, each once.
        self.events_sent = 0  # counted once per watcher
        self.late: list[tuple[Watcher, int]] = []  # detached watchers, with the first revision that they did not get

    def header(self, revision: int = 0) -> bytes:
        """Return a header with `revision`, by default the current one."""
        revision, term = revision or self.revision, self._get_term()
        if revision != self._header_revision or term != self._header_term:
            self._header = encode_header(self._cluster_id, self._member_id, revision, term)
            self._header_revision, self._header_term = revision, term
        return self._header

    def header_without_revision(self) -> bytes:
        return encode_header(self._cluster_id, self._member_id, 0, self._get_term())

    def put(self, stream: Stream, item: Item, size: int) -> None:
        if not stream.outbox:
            self.filled.append(stream)
        stream.outbox.append(item)
        stream.outbox_bytes += size

    def drop(self, stream: Stream) -> None:
        """Discard the outbox of a closed stream."""
        if stream.outbox:
            self.filled.remove(stream)
            stream.outbox = []
            stream.outbox_bytes = 0

    def deliver(self, changes: Sequence[Change], batch: Collection[Stream] | None) -> None:
        """Send `changes` to the attached watchers of the streams in `batch`; None: all streams that are not slow."""
        last = changes[-1].revision if changes else 0
        joined_bytes = previous_bytes = 0
        for watched, events in self._index.match(changes).items():
            # Copies, because watchers may be detached from the index during the loop.
            for bits, buckets in tuple(watched.variants.items()):
                if len(events) > 1 and joined_bytes > JOINED_BYTES_MAX:
                    self._defer(buckets, events[0].revision, batch)
                    continue
                if bits & PREV_KV and (len(changes) > 1 or self._source.is_step_overdue):
                    if not _has_receiver(buckets, batch):
                        continue
                    count = 0
                    if previous_bytes <= PREVIOUS_BYTES_MAX and not self._source.is_step_overdue:
                        count, size = load_previous(events, bits, self._source, OUTBOX_BYTES_MAX)
                        previous_bytes += size
                    if count < len(events):
                        units = self.encode(events[:count], bits)
                        joined_bytes += sum([unit.size for unit in units])
                        self._send_to_group(buckets, units, events[count].revision - 1, batch)
                        self._defer(buckets, events[count].revision, batch)
                        continue
                units = encode_units(events, bits, self._source, self._fragment_bytes_max)
                if not units:
                    continue
                if len(events) > 1:
                    joined_bytes += sum([unit.size for unit in units])
                if batch is None and len(units) == 1 and len(units[0].pieces) == 1:
                    self._send_response(buckets, units, self.header(last), last)
                else:
                    self._send_to_group(buckets, units, last, batch)

    def _send_to_group(
        self, buckets: dict[Stream, Bucket], units: list[Unit], last: int, batch: Collection[Stream] | None
    ) -> None:
        if batch is not None and len(batch) <= len(buckets):
            for stream in batch:
                found = buckets.get(stream)
                if found is not None:
                    self._send(stream, found, units, last)
            return
        for stream, bucket in tuple(buckets.items()):
            if stream.state == UP_TO_DATE if batch is None else stream in batch:
                self._send(stream, bucket, units, last)

    def begin_large(self, revision: int, first_bytes_max: int, unsent_bytes: int = 0) -> LargeRevision:
        """`unsent_bytes`: what earlier passes still hold of the common limit."""
        return LargeRevision(
            revision,
            self._source,
            fragment_bytes_max=self._fragment_bytes_max,
            first_bytes_max=first_bytes_max,
            bytes_max=JOINED_BYTES_MAX - unsent_bytes,
        )

    def deliver_steps(
        self, revision: int, slices: Iterable[Sequence[Change]], batch: Collection[Stream], first_bytes_max: int
    ) -> Iterator[None]:
        """Do the same for a large revision, yielding between slices; the last step sends.

        The streams must be slow meanwhile: then no watchers are attached to them, which would miss earlier slices.
        """
        large = self.begin_large(revision, first_bytes_max)
        groups: dict[tuple[WatchedRange, int], None] = {}
        for changes in slices:
            for watched, events in self._index.match(changes).items():
                for bits, buckets in tuple(watched.variants.items()):
                    if _has_receiver(buckets, batch) and not large.is_dropped((watched, bits)):
                        groups[watched, bits] = None
                        yield from large.add_steps((watched, bits), events, bits)
            yield
        for watched, bits in groups:
            buckets = watched.variants.get(bits, {})
            if large.is_dropped((watched, bits)):
                self._defer(buckets, revision, batch)
            else:
                self._send_to_group(buckets, large.units((watched, bits)), revision, batch)

    def _defer(self, buckets: dict[Stream, Bucket], first_revision: int, batch: Collection[Stream] | None) -> None:
        """Detach the watchers that would get these events now: they are synced on their own."""
        for stream, bucket in tuple(buckets.items()):
            if stream.state == UP_TO_DATE if batch is None else stream in batch:
                bucket.had_events = True
                for watcher in list(bucket.watchers.values()):
                    self._leave_behind(watcher, first_revision)

    def _leave_behind(self, watcher: Watcher, first_revision: int) -> None:
        self._index.detach(watcher)
        watcher.had_events = True
        watcher.left_at = first_revision
        if watcher.stream.state == UP_TO_DATE:
            watcher.stream.blocked_ticks = 0  # it was up to date until now
        self.late.append((watcher, first_revision))

    def _send_response(self, buckets: dict[Stream, Bucket], units: list[Unit], head: bytes, last: int) -> None:
        """Send one unit of one piece to all streams that are not slow: nearly all deliveries are of this kind."""
        unit = units[0]
        size, count, tail = unit.size, unit.event_count, unit.pieces[0]
        filled = self.filled
        for stream, bucket in tuple(buckets.items()):
            if stream.state != UP_TO_DATE:
                continue
            watchers = len(bucket.watchers)
            outbox_bytes = stream.outbox_bytes + size * watchers
            if outbox_bytes > OUTBOX_BYTES_MAX:
                self._send_what_fits(stream, bucket, units, last)
                continue
            bucket.had_events = True
            outbox = stream.outbox
            if not outbox:
                filled.append(stream)
            stream.outbox_bytes = outbox_bytes
            self.events_sent += count * watchers
            for run in bucket.known_runs or bucket.runs():
                outbox.append(Fanout(head, run, tail))

    def _with_headers(self, units: list[Unit], last: int) -> Iterator[tuple[Unit, bytes]]:
        """Yield each unit with its header. Together they have all events up to the revision `last`."""
        for following, unit in enumerate(units, 1):
            yield unit, self.header(units[following].first_revision - 1 if following < len(units) else last)

    def _send(self, stream: Stream, bucket: Bucket, units: list[Unit], last: int) -> None:
        for index, (unit, head) in enumerate(self._with_headers(units, last)):
            size = unit.size * len(bucket.watchers)
            if stream.outbox_bytes + size > OUTBOX_BYTES_MAX:
                self._send_what_fits(stream, bucket, units[index:], last)
                return
            bucket.had_events = True
            outbox = stream.outbox
            if not outbox:
                self.filled.append(stream)
            stream.outbox_bytes += size
            self.events_sent += unit.event_count * len(bucket.watchers)
            for tail in unit.pieces:
                for run in bucket.runs():
                    outbox.append(Fanout(head, run, tail))

    def _send_what_fits(self, stream: Stream, bucket: Bucket, units: list[Unit], last: int) -> None:
        bucket.had_events = True
        for unit, head in self._with_headers(units, last):
            room = max(OUTBOX_BYTES_MAX - stream.outbox_bytes, 0) // unit.size
            if stream.outbox_bytes == 0:
                room = max(room, 1)
            for watcher in list(bucket.watchers.values())[room:]:
                self._leave_behind(watcher, unit.first_revision)
            if not bucket.watchers:
                return
            for tail in unit.pieces:
                for run in bucket.runs():
                    self.put(stream, Fanout(head, run, tail), 0)
            stream.outbox_bytes += unit.size * len(bucket.watchers)
            self.events_sent += unit.event_count * len(bucket.watchers)

    def send_to(self, watcher: Watcher, units: list[Unit], last: int) -> Unit | None:
        """Send `units` to one watcher while its stream's outbox has room; return the first unit that was not sent."""
        stream = watcher.stream
        run = (watcher.id_field,)
        for unit, head in self._with_headers(units, last):
            if stream.outbox_bytes >= OUTBOX_BYTES_HIGH:
                return unit
            watcher.had_events = True
            for tail in unit.pieces:
                self.put(stream, Fanout(head, run, tail), 0)
            stream.outbox_bytes += unit.size
            self.events_sent += unit.event_count
        return None

    def encode(self, events: list[WatchEvent], bits: int) -> list[Unit]:
        return encode_units(events, bits, self._source, self._fragment_bytes_max) if events else []


def _has_receiver(buckets: dict[Stream, Bucket], batch: Collection[Stream] | None) -> bool:
    if batch is not None:
        return any(stream in batch for stream in buckets)
    return any(stream.state == UP_TO_DATE for stream in buckets)
