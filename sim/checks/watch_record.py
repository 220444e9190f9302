"""What one watch was told, over all its connections. After the run, this is checked against the model.

etcd's guarantees
  * ordered, unique     revisions only grow; no event comes twice, not even after a reconnect
  * complete            no event of the watched keys is missing, up to the revision in the last header
  * atomic              the events of a revision come in one response, or in its fragments
  * bookmarkable        after a response with revision r in its header, no event at or below r comes
  * resumable           from any revision that is not compacted; otherwise the response names the compacted revision
  * previous values     are those of the revision before, unless that is compacted
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from etcdkit.pb import kv_pb2, rpc_pb2
from sim.checks.model import Model
from sim.workloads.requests import ALL_KEYS, Item, read_item


class Event(NamedTuple):
    is_delete: bool
    item: Item  # of a deletion: only the key and its revision
    previous: Item | None = None


class Told(NamedTuple):
    """One response: events, a progress notification, or a compaction that removed events of the watch."""

    revision: int
    events: list[Event]
    compacted: int = 0
    member_compacted: int = 0  # how far its member had compacted when it arrived


@dataclass(slots=True, kw_only=True)
class WatchRecord:
    """See the top of the file."""

    key: bytes
    end: bytes = b""
    has_previous: bool = False
    has_puts: bool = True
    has_deletes: bool = True
    has_fragments: bool = False
    has_notifications: bool = True
    start: int = 0  # 0: the revision after its first creation
    next_revision: int = 0  # the first one that it has not been told of
    told: list[Told] = field(default_factory=list)

    def make_request(self, watch_id: int) -> rpc_pb2.WatchCreateRequest:
        request = rpc_pb2.WatchCreateRequest(
            key=b"" if self.key == ALL_KEYS and self.has_fragments else self.key,  # both mean the lowest key
            range_end=self.end,
            start_revision=self.next_revision or self.start,
            progress_notify=self.has_notifications,
            prev_kv=self.has_previous,
            fragment=self.has_fragments,
            watch_id=watch_id,
        )
        if not self.has_puts:
            request.filters.append(rpc_pb2.WatchCreateRequest.NOPUT)
        if not self.has_deletes:
            request.filters.append(rpc_pb2.WatchCreateRequest.NODELETE)
        return request

    def note_created(self, revision: int) -> None:
        self.start = self.start or revision + 1
        self.next_revision = self.next_revision or self.start

    def note(self, told: Told) -> None:
        self.told.append(told)
        self.next_revision = max(self.next_revision, told.compacted or told.revision + 1)

    def find_fault(self, model: Model) -> str:
        position = self.start  # the first revision that is not reported yet
        for told in self.told:
            if told.compacted and not position < told.compacted <= model.compacted:
                return f"told at {position} that {told.compacted} is compacted, the log says {model.compacted}"
            if told.revision > model.revision:
                return f"told of revision {told.revision}, the log ends at {model.revision}"
            expected = [] if told.compacted else self._list_events(model, position, told.revision)
            if len(expected) != len(told.events) or not all(
                _is_right(*pair, told.member_compacted) for pair in zip(told.events, expected, strict=True)
            ):
                return f"told {told.events}, but from {position} to {told.revision} there is {expected}"
            position = max(position, told.compacted or told.revision + 1)
        return ""

    def _list_events(self, model: Model, first: int, last: int) -> list[Event]:
        return [
            Event(
                value is None,
                (key, b"", 0, revision, 0) if value is None else model.history[revision][key],
                model.history[revision - 1].get(key) if self.has_previous else None,
            )
            for revision in range(max(first, 2), last + 1)
            for key, value in model.changes[revision]
            if self._covers(key) and (self.has_deletes if value is None else self.has_puts)
        ]

    def _covers(self, key: bytes) -> bool:
        return self.key <= key and (self.end == ALL_KEYS or key < self.end) if self.end else key == self.key


def _is_right(event: Event, expected: Event, compacted: int) -> bool:
    return event == expected or (expected.item[3] <= compacted and event == expected._replace(previous=None))


def read_event(event: kv_pb2.Event) -> Event:
    previous = read_item(event.prev_kv) if event.HasField("prev_kv") else None
    return Event(event.type == kv_pb2.Event.DELETE, read_item(event.kv), previous)
