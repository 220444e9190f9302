"""The watchable store: turns changes of the store into responses for watch streams. No sockets or timers.

    open_stream, create, cancel, request_progress, close_stream   requests of clients
    notify(changes)      once per applied batch: the changes above `revision`, in order
    sync_step()          while `has_work`: one bounded step for slow streams and unsynced watchers
    on_compaction()      after notify, while the store is compacting: lets it remove what no watcher needs
    tick(now)            periodic progress notifications, and the end of a compaction's wait
    take_output()        what to write to each stream; the caller then calls block() and unblock()
    limit_memory(ask)    older events need the caller's consent; after a refusal, it calls resume()

etcd's guarantees for a watcher
  * Ordered, unique, reliable: events by revision, each exactly once.
  * Atomic: the events of one revision come in one response, unless the watcher asked for fragments.
  * Resumable: it may begin at any revision that is not compacted.
  * Bookmarkable: after a progress response with revision R, no event at or below R follows. Here that also holds
    after events with a header of revision R.

Speed: a change costs a look-up; a response body is encoded once for all watchers with the same keys and options; all
such watchers of one stream get it as one `Fanout`. Memory: outboxes are bounded, and a slow stream costs only a number
(its cursor).
While `is_idle`, the store records no changes and notify need not be called: the first watcher takes over the store's
current revision.

Upstream: mvcc/watchable_store.go, v3rpc/watch.go.
"""

from collections.abc import Callable, Sequence
from typing import Final

from etcdkit.base.rng import Random
from etcdkit.pb import rpc_pb2
from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.backlog import BACKLOG_BYTES_MAX, Backlog
from etcdkit.state.watch.change_list import cut_at_revision, find_large_revision
from etcdkit.state.watch.delivery import OUTBOX_BYTES_HIGH, OUTBOX_BYTES_MAX, Delivery
from etcdkit.state.watch.event import FRAGMENTED, NO_DELETE, NO_PUT, PREV_KV, ChangeSource
from etcdkit.state.watch.future import FutureWatchers
from etcdkit.state.watch.history_hold import HistoryHold
from etcdkit.state.watch.history_reader import HistoryReader
from etcdkit.state.watch.progress import ProgressNotifier
from etcdkit.state.watch.range_tree import OPEN_END
from etcdkit.state.watch.response import CANCELED, CREATED, NO_WATCHER_FIELD, Item, encode_id_field, encode_reason
from etcdkit.state.watch.unsynced import HasRoom, UnsyncedWatchers, part_bytes
from etcdkit.state.watch.watcher import ATTACHED, BLOCKED, ENCODING, FUTURE, GONE, UNSYNCED, UP_TO_DATE, Stream, Watcher
from etcdkit.state.watch.watcher_group import WatcherGroup

# etcd's error texts, which clients see.
RANGE_IS_EMPTY: Final = "mvcc: watcher range is empty"
ID_IS_TAKEN: Final = "mvcc: duplicate watch ID provided on the WatchStream"
REVISION_IS_COMPACTED: Final = "etcdserver: mvcc: required revision has been compacted"
# The cursor of a watcher that starts at a compacted revision: below all history, also what is held for other watchers.
COMPACTED_CURSOR: Final = -2
# Other filters are ignored.
FILTERS: Final = frozenset((rpc_pb2.WatchCreateRequest.NOPUT, rpc_pb2.WatchCreateRequest.NODELETE))


class WatchableStore:
    """All watches of one member."""

    def __init__(
        self,
        source: ChangeSource,
        *,
        cluster_id: int,
        member_id: int,
        fragment_bytes_max: int,
        progress_interval_seconds: float,
        random: Random,
        get_term: Callable[[], int],
        stopwatch: Callable[[], float],
        backlog_bytes_max: int = BACKLOG_BYTES_MAX,
    ) -> None:
        """`get_term` returns raft's term, for the headers of responses."""
        self._source = source
        self._index = WatcherGroup()
        self._backlog = Backlog(backlog_bytes_max)
        self._history = HistoryReader(source, self._backlog, stopwatch)
        self._delivery = Delivery(
            self._index,
            self._history,
            cluster_id=cluster_id,
            member_id=member_id,
            fragment_bytes_max=fragment_bytes_max,
            get_term=get_term,
        )
        self._catch_up = UnsyncedWatchers(self._index, self._delivery, source, self._backlog, self._history)
        self._progress = ProgressNotifier(self._delivery, interval_seconds=progress_interval_seconds, random=random)
        self._streams: dict[int, Stream] = {}
        self._socket_checks: dict[Stream, Callable[[], bool]] = {}  # Invariant: only blocked streams.
        self._next_stream_id = 1
        self._watcher_count = 0
        self._widest = 1  # the largest number of watchers on one stream, now or recently
        self._has_widest_gone = False
        self._future = FutureWatchers()
        self._hold = HistoryHold(source)
        self._delivery.revision = source.current_revision

    # -- state

    @property
    def revision(self) -> int:
        """All changes up to here were given to notify, or there were no watchers."""
        return self._delivery.revision

    @property
    def is_idle(self) -> bool:
        return self._watcher_count == 0

    @property
    def has_work(self) -> bool:
        """Whether sync_step would find something to do."""
        return self._catch_up.has_work

    def has_unsent_revisions(self) -> bool:
        """Return whether the events of a new large revision are still being encoded."""
        return self._catch_up.unsent_revisions > 0

    @property
    def watcher_count(self) -> int:
        return self._watcher_count

    @property
    def stream_count(self) -> int:
        return len(self._streams)

    @property
    def backlog_bytes(self) -> int:
        return self._backlog.size_bytes

    @property
    def events_sent(self) -> int:
        """The number of events sent, counted once per watcher."""
        return self._delivery.events_sent

    @property
    def unsynced_count(self) -> int:
        """Watchers that have not received all events (etcd_debugging_mvcc_slow_watcher_total)."""
        count = 0
        for stream in self._streams.values():
            count += len(stream.watchers) if stream.state != UP_TO_DATE else stream.unsynced_count
        return count

    # -- streams

    def open_stream(self) -> int:
        stream_id = self._next_stream_id
        self._next_stream_id += 1
        self._streams[stream_id] = Stream(stream_id)
        return stream_id

    def close_stream(self, stream_id: int) -> None:
        """Forget the stream and all its watchers."""
        stream = self._streams.pop(stream_id)
        for watcher in stream.watchers.values():
            if watcher is not None:
                self._remove(watcher)
        self._progress.forget(stream)
        if len(stream.watchers) >= self._widest:
            self._has_widest_gone = True
        stream.watchers = {}
        stream.waiting = []
        self._socket_checks.pop(stream, None)
        self._delivery.drop(stream)
        self._catch_up.close(stream)

    def block(self, stream_id: int, is_socket_full: Callable[[], bool] | None = None) -> None:
        """The transport is full: make no more events for this stream.

        The gateway is also full while it encodes. It passes `is_socket_full`, so that its client is not blamed.
        """
        stream = self._streams[stream_id]
        if is_socket_full is not None:
            self._socket_checks[stream] = is_socket_full
        if not stream.is_blocked:
            self._catch_up.block(stream)

    def unblock(self, stream_id: int) -> None:
        """The transport has room again: sync_step delivers what the stream missed."""
        stream = self._streams[stream_id]
        if stream.is_blocked:
            self._socket_checks.pop(stream, None)
            self._catch_up.unblock(stream)

    def limit_memory(self, has_room: HasRoom, find_response_limit: Callable[[], int] | None = None) -> None:
        """Ask before a stream gets older events. `has_room` must not call this store."""
        self._catch_up.has_room = has_room
        if find_response_limit is not None:
            self._catch_up.find_response_limit = find_response_limit

    def resume(self, stream_id: int) -> None:
        """There is memory now for a stream that was refused."""
        self._catch_up.resume(self._streams[stream_id])

    def has_slow_client(self, stream_id: int) -> bool:
        return self._streams[stream_id].has_slow_client

    def is_synced(self, stream_id: int) -> bool:
        """Whether all watchers of the stream are synced: it needs only new events."""
        return self._streams[stream_id].is_synced

    def list_ranges(self, stream_id: int) -> list[tuple[bytes, bytes]]:
        """Return key and range end of each watcher of the stream, as in its request."""
        return [
            (watcher.key, b"\0" if watcher.range_end == OPEN_END else watcher.range_end or b"")
            for watcher in self._streams[stream_id].watchers.values()
            if watcher is not None
        ]

    def is_spent(self, stream_id: int) -> bool:
        """Whether the stream has no watcher and no response to come, so that only a request could give it output."""
        stream = self._streams[stream_id]
        has_watcher = any(watcher is not None for watcher in stream.watchers.values())
        return not (has_watcher or stream.outbox or stream.is_progress_wanted)

    # -- requests

    def create(self, stream_id: int, request: rpc_pb2.WatchCreateRequest) -> None:
        """Start a watch, or respond with the reason why it is refused."""
        self._catch_up_with_store()
        stream = self._streams[stream_id]
        key = request.key or b"\0"
        end = request.range_end
        range_end = None if not end else OPEN_END if end == b"\0" else end
        if request.start_revision < 0:
            self._refuse(stream, REVISION_IS_COMPACTED)
        elif range_end and range_end <= key:
            self._refuse(stream, RANGE_IS_EMPTY)
        elif request.watch_id and request.watch_id in stream.watchers:
            self._refuse(stream, ID_IS_TAKEN)
        else:
            watch_id = request.watch_id or self._next_watch_id(stream)
            watcher = Watcher(stream, watch_id, key, range_end, _bits(request), request.progress_notify)
            self._add(watcher)
            data = self._delivery.header() + watcher.id_field + CREATED
            self._delivery.put(stream, data, len(data))
            is_compacted = 0 < request.start_revision < self._source.compact_revision
            self._place(watcher, COMPACTED_CURSOR if is_compacted else request.start_revision or self.revision + 1)

    def refuse(self, stream_id: int, reason: str) -> None:
        """Respond to a create request that is not permitted."""
        self._catch_up_with_store()
        self._refuse(self._streams[stream_id], reason)

    def cancel(self, stream_id: int, watch_id: int) -> None:
        """End a watch; there is no response for an unknown id."""
        stream = self._streams[stream_id]
        if watch_id not in stream.watchers:
            return
        watcher = stream.watchers.pop(watch_id)
        if watcher is not None:
            self._remove(watcher)
        data = self._delivery.header() + encode_id_field(watch_id) + CANCELED
        self._delivery.put(stream, data, len(data))
        self._progress.answer()

    def request_progress(self, stream_id: int) -> None:
        """Send one progress response for the whole stream, as soon as all its watchers are synced."""
        stream = self._streams[stream_id]
        self._catch_up_with_store()
        self._progress.ask(stream)

    # -- changes

    def notify(self, changes: Sequence[Change]) -> None:
        """Take the changes of one or more revisions; those that are not above `revision` are ignored.

        A large revision is read from the source, so its first `slice_kvs` + 1 changes suffice. Others must be whole.
        """
        if not changes:
            return
        self._history.begin_step()
        first = self._delivery.revision + 1
        if changes[0].revision < first:
            changes = [change for change in changes if change.revision >= first]
        count_max = self._source.slice_kvs
        while len(changes) > count_max and (large := find_large_revision(changes, count_max)):
            start, end = large
            self._notify_small(changes[:start])
            if self._advance(changes[start].revision):
                self._catch_up.add_large(self._streams.values())
            changes = changes[end:]
        self._notify_small(changes)

    def _notify_small(self, changes: Sequence[Change]) -> None:
        if changes and self._advance(changes[-1].revision):
            self._catch_up.record(changes)
            self._deliver_new(changes)
            self._progress.answer()

    def _advance(self, last: int) -> bool:
        """Make `last` the current revision; return whether there are watchers."""
        first, self._delivery.revision = self._delivery.revision + 1, last
        if not self._watcher_count:
            self._catch_up.skip()
            return False
        if self._future:
            self._start_future(first, last)
        return True

    def sync_step(self) -> None:
        """Take one bounded step for slow streams and unsynced watchers. Write the output before the next step."""
        self._history.begin_step()
        self._catch_up.step_job()
        self._catch_up.step_streams()
        self._take_late()
        self._catch_up.step_watchers()
        self._count_watchers(-self._catch_up.compacted_count)
        self._catch_up.compacted_count = 0
        self._progress.answer()

    def restore(self) -> None:
        """The store's content was replaced: each watcher continues at its own revision, from the new content."""
        streams = list(self._streams.values())
        told = self._delivery.revision
        stood: list[tuple[Watcher, int]] = []
        for stream in streams:
            for watcher in stream.watchers.values():
                if watcher is None:
                    continue
                if watcher.state == ATTACHED:
                    stood.append((watcher, stream.cursor if stream.state != UP_TO_DATE else told + 1))
                    self._index.detach(watcher)
                else:
                    stood.append((watcher, watcher.cursor))
                watcher.state = GONE
            stream.unsynced_count = 0
        self._future.clear()
        if not self.is_idle:
            self._hold.begin()
        self._delivery.revision = self._source.current_revision
        self._catch_up.start_over(streams)
        for watcher, cursor in stood:
            self._place_detached(watcher, cursor)

    def on_compaction(self) -> None:
        """Let the store remove compacted revisions at once, unless watchers still need them."""
        self._hold.on_compaction(self._streams.values())

    @property
    def holds_history(self) -> bool:
        """Whether a compaction waits for watchers. Only then does `tick` need to know about the quota."""
        return self._hold.is_waiting

    def tick(self, now: float, is_quota_near: bool = False) -> None:
        """Send the progress notifications that are due, and let the store remove what the watchers have received."""
        self._progress.tick(now)
        self._catch_up.tick()
        for blocked, is_socket_full in self._socket_checks.items():
            blocked.become(BLOCKED if is_socket_full() else ENCODING)
            blocked.encoding_ticks += int(blocked.state == ENCODING)
        self._hold.tick(now, self._streams.values(), is_quota_near)
        if self._has_widest_gone:
            # Here and not in `close_stream`: one connection may close ten thousand streams at once.
            self._has_widest_gone = False
            self._widest = max((len(stream.watchers) for stream in self._streams.values()), default=1) or 1

    def take_output(self) -> list[tuple[int, list[Item]]]:
        """Return (stream id, what to write, in order) for each stream with something to write."""
        filled, self._delivery.filled = self._delivery.filled, []
        output = []
        for stream in filled:
            outbox, stream.outbox = stream.outbox, []
            stream.outbox_bytes = 0
            output.append((stream.stream_id, outbox))
        return output

    # -- helpers

    def _catch_up_with_store(self) -> None:
        """Take over the store's revision: without watchers, notify need not have been called."""
        if self.is_idle and self._source.current_revision > self._delivery.revision:
            self._delivery.revision = self._source.current_revision
            self._catch_up.skip()

    def _deliver_new(self, changes: Sequence[Change]) -> None:
        """Deliver in parts, so that no outbox grows far beyond its limit; a stream with a full outbox becomes slow."""
        if len(changes) == 1:
            self._delivery.deliver(changes, None)
            self._take_late()
            return
        bytes_max = part_bytes(OUTBOX_BYTES_MAX, self._widest)
        start = 0
        while True:
            stop = cut_at_revision(changes, start, bytes_max)
            part = changes if stop - start == len(changes) else changes[start:stop]
            self._delivery.deliver(part, None)
            self._take_late()
            if stop == len(changes):
                return
            for stream in self._delivery.filled:
                if stream.outbox_bytes >= OUTBOX_BYTES_HIGH and stream.state == UP_TO_DATE:
                    self._catch_up.lag(stream, changes[stop].revision, changes[stop:])
            start = stop

    def _take_late(self) -> None:
        if self._delivery.late:
            late, self._delivery.late = self._delivery.late, []
            for watcher, cursor in late:
                self._catch_up.add(watcher, cursor)

    def _add(self, watcher: Watcher) -> None:
        stream = watcher.stream
        stream.watchers[watcher.watch_id] = watcher
        self._count_watchers(1)
        self._widest = max(self._widest, len(stream.watchers))
        if watcher.wants_progress:
            self._progress.add(watcher)

    def _count_watchers(self, change: int) -> None:
        if change > 0 and self.is_idle:
            self._hold.begin()
        self._watcher_count += change
        if self.is_idle:
            self._hold.end()

    def _place(self, watcher: Watcher, cursor: int) -> None:
        """Attach a watcher that needs all events from `cursor` on, or let it wait."""
        if cursor == self.revision + 1 and watcher.stream.state == UP_TO_DATE:
            self._index.attach(watcher)
        else:
            self._place_detached(watcher, cursor)

    def _place_detached(self, watcher: Watcher, cursor: int) -> None:
        if cursor <= self.revision + 1:
            self._catch_up.add(watcher, cursor)
            return
        self._future.add(watcher, cursor)

    def _start_future(self, first: int, last: int) -> None:
        """Revisions first..last exist now: start the watchers that waited for one of them."""
        for watcher in self._future.take_started(last):
            if watcher.cursor == first and watcher.stream.state == UP_TO_DATE:
                self._index.attach(watcher)
            else:
                self._catch_up.add(watcher, watcher.cursor)

    def _remove(self, watcher: Watcher) -> None:
        stream = watcher.stream
        if watcher.state == ATTACHED:
            self._index.detach(watcher)
        elif watcher.state == FUTURE:
            self._future.remove(watcher)
        else:
            stream.unsynced_count -= 1
        watcher.state = GONE
        self._count_watchers(-1)
        if watcher.wants_progress:
            self._progress.remove(watcher)

    def _refuse(self, stream: Stream, reason: str) -> None:
        data = self._delivery.header() + NO_WATCHER_FIELD + CREATED + CANCELED + encode_reason(reason)
        self._delivery.put(stream, data, len(data))

    @staticmethod
    def _next_watch_id(stream: Stream) -> int:
        while stream.next_watch_id in stream.watchers:
            stream.next_watch_id += 1
        stream.next_watch_id += 1
        return stream.next_watch_id - 1

    def check_invariants(self) -> None:
        """For tests: the invariants in the comments of the fields hold."""
        self._index.check_invariants()
        count = 0
        for stream in self._streams.values():
            watchers = [watcher for watcher in stream.watchers.values() if watcher is not None]
            count += len(watchers)
            assert bool(stream.outbox) == (stream in self._delivery.filled)
            assert stream.unsynced_count == sum(watcher.state in (FUTURE, UNSYNCED) for watcher in watchers)
            self._progress.check_invariants(stream)
            for watcher in watchers:
                assert watcher.state != GONE
                assert (watcher.bucket is not None) == (watcher.state == ATTACHED)
                assert (watcher.state == FUTURE) == self._future.holds(watcher)
        assert all(stream.is_blocked for stream in self._socket_checks)
        assert count == self._watcher_count
        assert self._catch_up.slow_count == sum(stream.state != UP_TO_DATE for stream in self._streams.values())


def _bits(request: rpc_pb2.WatchCreateRequest) -> int:
    bits = PREV_KV if request.prev_kv else 0
    if request.fragment:
        bits |= FRAGMENTED
    if not request.filters:
        return bits
    for kind in FILTERS.intersection(request.filters):  # a request may have two million
        if kind == rpc_pb2.WatchCreateRequest.NOPUT:
            bits |= NO_PUT
        elif kind == rpc_pb2.WatchCreateRequest.NODELETE:
            bits |= NO_DELETE
    return bits
