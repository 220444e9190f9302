"""A watching client: one stream with a few watches. It resumes each after a disconnect, a cancel or a compaction.

Now and then it reads nothing, asks for progress, cancels a watch, or moves to another member.
"""

import random
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from typing import Final, Protocol

from etcdkit.base.invariant import InvariantError
from etcdkit.pb import rpc_pb2
from sim.checks.model import Model
from sim.checks.rules.watches import WHOLE_STREAM
from sim.checks.watch_record import Event, Told, WatchRecord, read_event
from sim.settings import Settings
from sim.trace import Trace
from sim.workloads.requests import ALL_KEYS
from sim.world.clock import Schedule

# Mean time between two actions of a client, and the longest delay before it reconnects.
ACTION_SECONDS: Final = 1.0
RECONNECT_SECONDS: Final = 0.3
# Longest times for which a client reads nothing. A compaction waits for it only during the shorter one.
HOLD_SECONDS_MAX: Final = (1.0, 1.0, 4.0)


class Streams(Protocol):
    """The watch streams of a member: `sim.world.watches`."""

    @property
    def compact_revision(self) -> int: ...

    def create(self, stream: int, request: rpc_pb2.WatchCreateRequest, /) -> None: ...

    def cancel(self, stream: int, watch_id: int, /) -> None: ...

    def request_progress(self, stream: int, /) -> None: ...

    def close(self, stream: int, /) -> None: ...

    def block(self, stream: int, seconds: float, /) -> None: ...


class WatchHost(Protocol):
    """A member that serves watches."""

    @property
    def watches(self) -> Streams: ...


class WatchClient:
    """See the top of the file."""

    def __init__(
        self,
        number: int,
        schedule: Schedule,
        trace: Trace,
        rng: random.Random,
        settings: Settings,
        *,
        connect: Callable[[WatchClient, random.Random], WatchHost | None],
        slowness: float = 1.0,
        more_watches: int = 0,
    ) -> None:
        """`slowness` stretches the times between its actions, and those in which it reads nothing."""
        self._slowness = slowness
        self.number = number
        self._schedule = schedule
        self._trace = trace
        self._rng = rng
        self._connect = connect
        self._host: WatchHost | None = None
        self.stream = -1  # the current one; responses of older ones are ignored
        self.records = [_choose_watch(rng, settings) for _ in range(rng.choice((1, 1, 2, 4)) + more_watches)]
        if rng.random() < 0.3:  # equal watches share their responses
            self.records += [replace(self.records[0], told=[]) for _ in range(1 + more_watches // 2)]
        if rng.random() < 0.3 and all(record.start <= 1 for record in self.records):
            self.records[0].has_notifications = False  # it must ask, which a watch of the future would block
        self._id_step = rng.choice((0, 100))  # 0: the member chooses the ids
        self._last_id = 0
        self._asked: deque[WatchRecord] = deque()  # not created yet
        self._created: dict[int, WatchRecord] = {}  # by watch id
        self._fragments: dict[int, list[Event]] = {}
        self.is_steady = False  # it no longer disconnects, cancels or pauses

    def start_watching(self) -> None:
        self._host = self._connect(self, self._rng)
        if self._host is None:
            self._schedule.call_later(RECONNECT_SECONDS, self.start_watching)
            return
        self._asked, self._created, self._fragments = deque(), {}, {}
        for record in self.records:
            self._create(record)
        self._act_later()

    def _create(self, record: WatchRecord) -> None:
        assert self._host is not None
        self._last_id += self._id_step
        request = record.make_request(self._last_id)
        self._trace.add(0, "watch", f"w{self.number} {record.key!r} from {request.start_revision} on {self.stream}")
        self._asked.append(record)
        self._host.watches.create(self.stream, request)

    def _act_later(self) -> None:
        self._schedule.call_later(self._rng.expovariate(1 / ACTION_SECONDS) * self._slowness, self._act, self.stream)

    def _act(self, stream: int) -> None:
        if stream != self.stream or self._host is None:
            return
        if self.is_steady and self.records[0].has_notifications:
            return
        self._act_later()
        rng, dice, watches = self._rng, 1.0 if self.is_steady else self._rng.random(), self._host.watches
        if dice < 0.25:
            watches.block(stream, rng.random() * rng.choice(HOLD_SECONDS_MAX) * self._slowness)
        elif dice < 0.4:
            watches.close(stream)
            self.lose(stream)
        elif dice < 0.6 and self._created:
            watches.cancel(stream, rng.choice(list(self._created)))
        else:
            watches.request_progress(stream)

    def lose(self, stream: int) -> None:
        """The connection is lost: open another one."""
        if stream == self.stream:
            self.stream = -1
            self._host = None
            self._schedule.call_later(RECONNECT_SECONDS * self._rng.random(), self.start_watching)

    # -- responses

    def take(self, stream: int, response: rpc_pb2.WatchResponse) -> None:
        if stream != self.stream:
            return
        watch_id, revision = response.watch_id, response.header.revision
        if response.created and not response.canceled and watch_id not in self._created:
            self._created[watch_id] = self._asked.popleft()
            self._created[watch_id].note_created(revision)
        elif response.canceled and not response.created:
            self._take_end(watch_id, response.compact_revision)
        elif not response.created and watch_id == WHOLE_STREAM:
            for known in self._created:
                self._note(known, Told(revision, []))
        elif not response.created and watch_id in self._created:
            self._take_events(response)
        else:
            raise InvariantError(f"watcher {self.number} with watches {list(self._created)} gets {response}"[:1000])

    def _take_events(self, response: rpc_pb2.WatchResponse) -> None:
        assert self._host is not None
        watch_id = response.watch_id
        events = self._fragments.pop(watch_id, []) + list(map(read_event, response.events))
        if response.fragment and self._created[watch_id].has_fragments:
            self._fragments[watch_id] = events
        else:
            self._note(watch_id, Told(response.header.revision, events, 0, self._host.watches.compact_revision))

    def _take_end(self, watch_id: int, compacted: int) -> None:
        if watch_id in self._created:  # a compaction may have ended it before our cancel did
            if compacted:
                self._note(watch_id, Told(0, [], compacted))
            self._create(self._created.pop(watch_id))

    def _note(self, watch_id: int, told: Told) -> None:
        self._created[watch_id].note(told)
        self._trace.add(0, "event", f"w{self.number}/{watch_id} r{told.revision} c{told.compacted} +{len(told.events)}")

    # -- checks

    def knows(self, revision: int) -> bool:
        """Return whether all its watches got all events up to `revision`."""
        return all(record.next_revision > revision for record in self.records)

    def check(self, model: Model) -> list[str]:
        """Return the violated guarantees."""
        faults = [(record, record.find_fault(model)) for record in self.records]
        return [
            f"watch {self.number} of {record.key!r} to {record.end!r}: {fault}" for record, fault in faults if fault
        ]


def _choose_watch(rng: random.Random, settings: Settings) -> WatchRecord:
    first = rng.randrange(settings.keys)
    key, end = b"k%d" % first, rng.choice((b"", b"", b"k%d" % (first + rng.randrange(1, 4)), ALL_KEYS))
    if rng.random() < 0.3:
        key = end = ALL_KEYS
    dice = rng.random()
    return WatchRecord(
        key=key,
        end=end,
        has_previous=rng.random() < 0.4,
        has_puts=dice > 0.1,
        has_deletes=dice < 0.85,
        has_fragments=rng.random() < 0.5,
        start=rng.choice((0, 1, rng.randrange(2, 40))),
    )
