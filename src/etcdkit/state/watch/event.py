"""Watch events: changes of the store, encoded once for all watchers that receive them.

    Event        5a len { 08 01 if deleted } { 12 len kv } { 1a len previous kv, if asked for }
    Unit         events of whole revisions, for watchers with the same keys and options

A watcher gets a unit completely or not at all: whole revisions, together up to about 1 MiB, or one larger revision
alone. It is one response; or several, if the watcher asked for fragments and the unit exceeds the limit.

A deletion's kv has the key and the revision of the deletion, nothing else. The previous kv is the key's value one
revision earlier; it is left out if it was compacted, or if the event creates the key.

Upstream: mvccpb.Event, sendFragments.
"""

from collections.abc import Iterator, Sequence
from io import BytesIO
from typing import Final, Protocol

from etcdkit.state.mvcc.answer import Content, concat, join, size_of
from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.response import ENVELOPE_BYTES_MAX, FRAGMENT

# Revisions are joined into one response up to this size. etcd joins up to 1,000 revisions of any size when it syncs a
# watcher; clients in other languages refuse messages above 4 MiB, so we stop earlier.
UNIT_BYTES_MAX: Final = 1 << 20
# A revision whose previous values have more is large.
LARGE_PREVIOUS_BYTES: Final = 4 << 20

# A watcher's options, as bits. Watchers of one stream with the same keys and options share their responses.
NO_PUT: Final = 1
NO_DELETE: Final = 2
PREV_KV: Final = 4
FRAGMENTED: Final = 8


class ChangeSource(Protocol):
    """The store, as watches use it."""

    @property
    def current_revision(self) -> int: ...

    @property
    def compact_revision(self) -> int: ...

    @property
    def slice_kvs(self) -> int:
        """A revision with more changes is large."""

    @property
    def watch_hold(self) -> int: ...

    def hold_for_watchers(self, revision: int) -> None:
        """Keep the history from `revision` on, and record changes: see history_hold.py. NO_HOLD: no watchers."""

    @property
    def oldest_watchable(self) -> int:
        """The lower one of `compact_revision` and `watch_hold`."""

    def changes_between(
        self, start_revision: int, end_revision: int, limit: int, enough_bytes: int
    ) -> tuple[Sequence[Change], int]:
        """Return about `limit` changes of [start, end), in whole revisions, and the revision to continue from.

        The read also ends with the revision in which it reaches `enough_bytes`.
        """

    def is_large_revision(self, revision: int) -> bool:
        """Return whether a revision should be read by `slices_of`."""

    def slices_of(self, revision: int) -> Iterator[list[Change]]:
        """Yield the changes of one revision. Raise Compacted if compaction passes it meanwhile."""

    @property
    def disk_reads(self) -> int:
        """Grows with each read that goes to the disk."""

    def get_kv_at(self, key: bytes, revision: int) -> bytes | None:
        """Return the encoded KeyValue of `key` at `revision`; None if it did not exist then, or was compacted."""


class PreviousValues(Protocol):
    @property
    def disk_reads(self) -> int: ...

    @property
    def is_step_overdue(self) -> bool:
        """Whether this step has waited for the disk so long that it must end."""

    def get_kv_at(self, key: bytes, revision: int) -> bytes | None:
        """See `ChangeSource`."""


class WatchEvent:
    """A change as watchers receive it. It is encoded at its first use."""

    __slots__ = ("change", "revision", "skip_bit", "previous_bytes", "_plain", "_with_previous")

    def __init__(self, change: Change) -> None:
        self.change = change
        self.revision = change.revision
        self.skip_bit = NO_DELETE if change.is_delete else NO_PUT
        self.previous_bytes = 0  # 0 until the previous value is loaded
        self._plain: Content | None = None
        self._with_previous: Content | None = None

    def encode(self) -> Content:
        """Return the event as an element of WatchResponse.events."""
        data = self._plain
        if data is None:
            data = self._plain = self.change.encode_event(None)
        return data

    def encode_with_previous(self, source: PreviousValues) -> Content:
        data = self._with_previous
        if data is None:
            change = self.change
            previous = None if change.is_creation() else source.get_kv_at(change.key, self.revision - 1)
            self.previous_bytes = 0 if previous is None else len(previous)
            data = self._with_previous = change.encode_event(previous)
        return data

    def forget_previous(self) -> None:
        self._with_previous = None
        self.previous_bytes = 0


class Unit:
    """Events of whole revisions, for watchers with equal options. `pieces`: the tails of its responses, usually one."""

    __slots__ = ("pieces", "size", "first_revision", "event_count")

    def __init__(self, pieces: Sequence[Content], first_revision: int, event_count: int) -> None:
        self.pieces = pieces
        self.size = sum([size_of(piece) for piece in pieces]) + ENVELOPE_BYTES_MAX * len(pieces)
        self.first_revision = first_revision
        self.event_count = event_count


class UnitBuilder:
    """Joins encoded events into a unit; into fragments, if the options `bits` ask for them."""

    __slots__ = ("size", "_fragment_bytes_max", "_fragments", "_rest", "_event_count")

    def __init__(self, bits: int, fragment_bytes_max: int) -> None:
        self.size = 0  # of all events, in bytes
        self._fragment_bytes_max = fragment_bytes_max if bits & FRAGMENTED else None
        self._fragments: list[bytes] = []
        self._rest = BytesIO()  # its `getvalue` copies nothing
        self._event_count = 0

    def add(self, events: list[Content]) -> None:
        chunks = [join(event) for event in events]
        self._event_count += len(chunks)
        self.size += sum(map(len, chunks))
        if self._fragment_bytes_max is None:
            self._rest.writelines(chunks)
            return
        for chunk in chunks:
            size = self._rest.tell()
            if size and ENVELOPE_BYTES_MAX + size + len(chunk) >= self._fragment_bytes_max:
                self._fragments.append(FRAGMENT + self._rest.getvalue())
                self._rest = BytesIO()
            self._rest.write(chunk)

    def finish(self, first_revision: int) -> Unit:
        return Unit([*self._fragments, self._rest.getvalue()], first_revision, self._event_count)


def load_previous(
    events: list[WatchEvent], bits: int, source: PreviousValues, enough_bytes: int, enough_disk_reads: int = 0
) -> tuple[int, int]:
    """Load previous values, up to the end of the revision in which they reach a limit. 0 disk reads is no limit.

    A deletion of a few bytes can have a large one. Return the number of events, and the bytes that were newly loaded.
    The events end before a revision that turns out to be large, or too slow for this step. So there may be none.
    """
    size = known_bytes = 0
    revision_start = size_before = 0
    disk_reads = source.disk_reads
    has_loaded = False  # for the last event. Only then can it have waited for the disk.
    for at, event in enumerate(events):
        if event.revision != events[revision_start].revision:
            if size >= enough_bytes or (size > size_before and 0 < enough_disk_reads <= source.disk_reads - disk_reads):
                return at, size - known_bytes
            revision_start, size_before = at, size
        if size - size_before > LARGE_PREVIOUS_BYTES or (has_loaded and source.is_step_overdue):
            return revision_start, size - known_bytes
        if not bits & event.skip_bit:
            known_bytes += event.previous_bytes
            event.encode_with_previous(source)
            size += event.previous_bytes
            has_loaded = event.previous_bytes > 0
    return len(events), size - known_bytes


def encode_units(events: list[WatchEvent], bits: int, source: PreviousValues, fragment_bytes_max: int) -> list[Unit]:
    """Return `events`, which are in order and not empty, as units for a watcher with the options `bits`."""
    if len(events) == 1:
        event = events[0]
        if bits & event.skip_bit:
            return []
        data = event.encode_with_previous(source) if bits & PREV_KV else event.encode()
        return [Unit((data,), event.revision, 1)]
    if bits & (NO_PUT | NO_DELETE):
        events = [event for event in events if not bits & event.skip_bit]
        if not events:
            return []
    chunks = (
        [event.encode_with_previous(source) for event in events] if bits & PREV_KV else [e.encode() for e in events]
    )
    sizes = [size_of(chunk) for chunk in chunks]
    limit = min(fragment_bytes_max, UNIT_BYTES_MAX) if bits & FRAGMENTED else UNIT_BYTES_MAX
    if sum(sizes) + ENVELOPE_BYTES_MAX <= limit:
        return [Unit((concat(chunks),), events[0].revision, len(events))]
    return [
        _make_unit(chunks[start:stop], events[start].revision, bits, fragment_bytes_max)
        for start, stop in _cut_at_revisions(events, sizes, limit)
    ]


def _cut_at_revisions(events: list[WatchEvent], sizes: list[int], limit: int) -> list[tuple[int, int]]:
    """Return index ranges that hold whole revisions and at most `limit` bytes, or one revision."""
    ranges = []
    start = 0  # of the unit
    boundary = 0  # of the revision that is being read
    size = 0
    for index, event in enumerate(events):
        if index and event.revision != events[index - 1].revision:
            boundary = index
        size += sizes[index]
        if size > limit and boundary > start:
            ranges.append((start, boundary))
            start = boundary
            size = sum(sizes[start : index + 1])
    ranges.append((start, len(events)))
    return ranges


def _make_unit(chunks: list[Content], first_revision: int, bits: int, fragment_bytes_max: int) -> Unit:
    if not bits & FRAGMENTED:
        return Unit((concat(chunks),), first_revision, len(chunks))
    builder = UnitBuilder(bits, fragment_bytes_max)
    builder.add(chunks)
    return builder.finish(first_revision)
