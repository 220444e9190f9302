"""A watcher and the stream that it belongs to: plain records. `watchable_store` changes their state.

A watcher is in one of these states:

    FUTURE     starts at a revision that does not exist yet
    UNSYNCED   needs older events first; `cursor` is the first revision that it has not received
    ATTACHED   in a bucket of its watcher group: gets new events whenever its stream does
    GONE       canceled by the client or by compaction; a queue that still holds it skips it

A stream that is not up to date is slow, also while it is blocked. All its attached watchers have received everything
before its `cursor`, and nothing after it. So a slow client costs one number, not one per watcher.

Upstream: mvcc.watcher, mvcc.watchStream; its "victims" are our slow streams.
"""

from typing import Final

from etcdkit.state.watch.response import Item, encode_id_field

FUTURE: Final = 0
UNSYNCED: Final = 1
ATTACHED: Final = 2
GONE: Final = 3

# The states of a stream.
UP_TO_DATE: Final = 4
SLOW: Final = 5  # gets its events in steps
BLOCKED: Final = 6  # the transport is full: it gets no events
ENCODING: Final = 7  # the same, but at the last tick the member's own work was the cause, not the client
CLOSED: Final = 8

NEXT_STATES: Final[frozendict[int, tuple[int, ...]]] = frozendict({
    UP_TO_DATE: (SLOW, BLOCKED, CLOSED),
    SLOW: (UP_TO_DATE, BLOCKED, CLOSED),
    BLOCKED: (SLOW, BLOCKED, ENCODING, CLOSED),
    ENCODING: (SLOW, BLOCKED, ENCODING, CLOSED),
    CLOSED: (),
})  # fmt: skip

NO_REVISION: Final = -1
# A client that takes about three seconds for one outbox is slow. A busy one can take more than one.
SLOW_CLIENT_TICKS: Final = 30


class Watcher:
    """One watch of one stream."""

    __slots__ = (
        "stream",
        "watch_id",
        "id_field",
        "key",
        "range_end",
        "bits",
        "cursor",
        "left_at",
        "large_revision",
        "state",
        "bucket",
        "had_events",
        "wants_progress",
    )

    def __init__(
        self, stream: Stream, watch_id: int, key: bytes, range_end: bytes | None, bits: int, wants_progress: bool
    ) -> None:
        self.stream = stream
        self.watch_id = watch_id
        self.id_field = encode_id_field(watch_id)
        self.key = key
        self.range_end = range_end  # None: this key alone; OPEN_END: all from key on
        self.bits = bits
        self.wants_progress = wants_progress
        self.cursor = 0  # Meaningful while FUTURE or UNSYNCED: all events before it were delivered or not wanted.
        self.left_at = NO_REVISION  # the revision at which a delivery has detached it
        self.large_revision = NO_REVISION  # one that is large for this watcher, because of its previous values
        self.state = GONE
        self.bucket: Bucket | None = None  # Invariant: not None if and only if state is ATTACHED.
        self.had_events = False  # since the stream's last progress tick, while it was not attached


class Stream:
    """All watchers of one Watch call, and the responses that wait to be written to it."""

    __slots__ = (
        "stream_id",
        "state",
        "watchers",
        "next_watch_id",
        "outbox",
        "outbox_bytes",
        "is_paused",
        "blocked_at_tick",
        "blocked_ticks",
        "read_ticks",
        "encoding_ticks",
        "has_slow_client",
        "lost_below",
        "is_queued",
        "cursor",
        "waiting",
        "unsynced_count",
        "is_progress_wanted",
        "progress_watchers",
        "progress_at",
    )

    def __init__(self, stream_id: int) -> None:
        self.stream_id = stream_id
        self.state = UP_TO_DATE
        # None: canceled by compaction; the id stays taken until the client cancels it, as in etcd.
        self.watchers: dict[int, Watcher | None] = {}
        self.next_watch_id = 0
        self.outbox: list[Item] = []
        self.outbox_bytes = 0
        self.is_paused = False  # its older events wait for memory; new ones do not
        self.blocked_at_tick = 0
        self.blocked_ticks = 0  # in all, since it was last up to date
        self.read_ticks = 0  # how long it was blocked the last time
        self.encoding_ticks = 0  # in ENCODING, since `blocked_at_tick`
        self.has_slow_client = False  # by `read_ticks`, without the member's own work
        self.lost_below = NO_REVISION  # it has lost its hold on the compacted revisions below this one
        self.is_queued = False  # in the queue of slow streams, or in a job; a blocked one leaves when it is reached
        self.cursor = 0  # Meaningful while the stream is slow.
        # Watchers that wait until the stream is unblocked, resumed, or no longer slow.
        self.waiting: list[Watcher] = []
        self.unsynced_count = 0  # watchers FUTURE or UNSYNCED
        self.is_progress_wanted = False  # a progress request waits until all are synced
        self.progress_watchers: dict[int, Watcher] = {}
        self.progress_at: float | None = None  # when the next progress notification is due; None: not yet set

    def become(self, state: int) -> None:
        assert state in NEXT_STATES[self.state], f"a stream in state {self.state} cannot become {state}"
        self.state = state

    @property
    def is_blocked(self) -> bool:
        return self.state == BLOCKED or self.state == ENCODING

    @property
    def is_synced(self) -> bool:
        return self.state == UP_TO_DATE and self.unsynced_count == 0


class Bucket:
    """The watchers of one stream with the same keys and options."""

    __slots__ = ("stream", "watchers", "had_events", "known_runs")

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.watchers: dict[int, Watcher] = {}
        self.had_events = False  # since the stream's last progress tick
        self.known_runs: list[list[bytes]] | None = None  # None: runs() must build them

    def runs(self) -> list[list[bytes]]:
        """Return the id fields, grouped by length. The lists are never changed later."""
        runs = self.known_runs
        if runs is None:
            by_length: dict[int, list[bytes]] = {}
            for watcher in self.watchers.values():
                by_length.setdefault(len(watcher.id_field), []).append(watcher.id_field)
            runs = self.known_runs = list(by_length.values())
        return runs

    def add(self, watcher: Watcher) -> None:
        self.watchers[watcher.watch_id] = watcher
        self.known_runs = None

    def remove(self, watcher: Watcher) -> None:
        del self.watchers[watcher.watch_id]
        self.known_runs = None
