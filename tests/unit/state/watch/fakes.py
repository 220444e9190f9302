"""A simple store, and watch streams as a client reads them: shared by the tests of the watchable store."""

import random
from collections.abc import Iterator, Sequence

from etcdkit.base.errors import Compacted
from etcdkit.pb import kv_pb2, rpc_pb2
from etcdkit.state.mvcc.answer import SLICE_KVS
from etcdkit.state.mvcc.change import Change
from etcdkit.state.mvcc.keyspace import NO_HOLD
from etcdkit.state.watch.history_hold import WAIT_SECONDS_MAX
from etcdkit.state.watch.watchable_store import WatchableStore

CLUSTER_ID, MEMBER_ID, TERM = 0xC1, 0xA1, 7
FRAGMENT_BYTES_MAX = 700_000


class FakeStore:
    """All history in a list. Compaction only refuses; nothing is removed."""

    def __init__(self) -> None:
        self.current_revision = 1
        self.compact_revision = -1
        self.watch_hold = NO_HOLD
        self.slice_kvs = SLICE_KVS
        self.history: list[Change] = []
        self.pending: list[Change] = []
        self.kvs: dict[bytes, list[tuple[int, kv_pb2.KeyValue | None]]] = {}
        self.is_cold = False
        self.disk_reads = 0
        self.read_seconds = 0.0  # of each of those
        self.reads = 0  # calls of changes_between

    @property
    def oldest_watchable(self) -> int:
        return min(self.watch_hold, self.compact_revision)

    @property
    def is_watched(self) -> bool:
        return self.watch_hold != NO_HOLD

    def hold_for_watchers(self, revision: int) -> None:
        self.watch_hold = revision

    def write(self, puts: dict[bytes, bytes], deletes: Sequence[bytes] = ()) -> None:
        """One revision."""
        revision = self.current_revision + 1
        changes = [self._put(key, value, revision) for key, value in puts.items()]
        for key in deletes:
            if key not in puts and self.kv_at(key, self.current_revision) is not None:
                changes.append(self._delete(key, revision))
        if not changes:
            return
        self.current_revision = revision
        self.history += changes
        if self.is_watched:
            self.pending += changes

    def put(self, key: bytes, value: bytes = b"") -> None:
        self.write({key: value})

    def delete(self, key: bytes) -> None:
        self.write({}, [key])

    def take_changes(self) -> list[Change]:
        taken, self.pending = self.pending, []
        return taken

    def kv_at(self, key: bytes, revision: int) -> kv_pb2.KeyValue | None:
        for mod_revision, kv in reversed(self.kvs.get(key, [])):
            if mod_revision <= revision:
                return kv
        return None

    def changes_between(
        self, start_revision: int, end_revision: int, limit: int, enough_bytes: int
    ) -> tuple[list[Change], int]:
        assert self.oldest_watchable <= start_revision < end_revision <= self.current_revision + 1
        self.reads += 1
        changes = [change for change in self.history if start_revision <= change.revision < end_revision]
        size = 0
        for change in changes:
            size += len(change.kv_bytes)
            if size >= enough_bytes:
                end_revision = change.revision + 1
                break
        changes = [change for change in changes if change.revision < end_revision]
        if len(changes) <= limit:
            return changes, end_revision
        stop = changes[limit].revision
        if stop == changes[0].revision:
            stop += 1
        return [change for change in changes if change.revision < stop], stop

    def is_large_revision(self, revision: int) -> bool:
        return sum(change.revision == revision for change in self.history) > self.slice_kvs

    def slices_of(self, revision: int) -> Iterator[list[Change]]:
        changes = [change for change in self.history if change.revision == revision]
        for at in range(0, len(changes), self.slice_kvs):
            if revision < self.oldest_watchable:
                raise Compacted
            yield changes[at : at + self.slice_kvs]

    def get_kv_at(self, key: bytes, revision: int) -> bytes | None:
        if revision < self.oldest_watchable:
            return None
        self.disk_reads += self.is_cold
        kv = self.kv_at(key, revision)
        return None if kv is None else kv.SerializeToString()

    def _put(self, key: bytes, value: bytes, revision: int) -> Change:
        old = self.kv_at(key, revision)
        kv = kv_pb2.KeyValue(
            key=key,
            value=value,
            create_revision=old.create_revision if old else revision,
            mod_revision=revision,
            version=old.version + 1 if old else 1,
        )
        self.kvs.setdefault(key, []).append((revision, kv))
        return Change(key, kv.SerializeToString(), False, revision)

    def _delete(self, key: bytes, revision: int) -> Change:
        self.kvs[key].append((revision, None))
        return Change(key, kv_pb2.KeyValue(key=key, mod_revision=revision).SerializeToString(), True, revision)


class Harness:
    """A watchable store over a simple store, with the responses of its streams."""

    def __init__(self, *, progress_interval_seconds: float = 600.0) -> None:
        self.store = FakeStore()
        self.watches = WatchableStore(
            self.store,
            cluster_id=CLUSTER_ID,
            member_id=MEMBER_ID,
            fragment_bytes_max=FRAGMENT_BYTES_MAX,
            progress_interval_seconds=progress_interval_seconds,
            random=random.Random(1),
            get_term=lambda: TERM,
            stopwatch=lambda: self.store.disk_reads * self.store.read_seconds,
        )
        self.now = 0.0
        self.told: dict[int, list[rpc_pb2.WatchResponse]] = {}

    def open(self) -> int:
        stream = self.watches.open_stream()
        self.told[stream] = []
        return stream

    def create(self, stream: int, key: bytes = b"a", range_end: bytes = b"", **options: object) -> None:
        self.watches.create(stream, rpc_pb2.WatchCreateRequest(key=key, range_end=range_end, **options))  # type: ignore[arg-type]

    def notify(self) -> None:
        self.watches.notify(self.store.take_changes())

    def compact(self, revision: int) -> None:
        self.notify()
        self.store.compact_revision = revision
        self.watches.on_compaction()

    def pass_time(self, seconds: float = WAIT_SECONDS_MAX) -> None:
        """By default so much that a compaction stops waiting for watchers."""
        self.watches.tick(self.now)
        self.now += seconds
        self.watches.tick(self.now)

    def take(self) -> None:
        """Take the output; no client is slow."""
        for stream, items in self.watches.take_output():
            for item in items:
                messages = [item] if isinstance(item, bytes) else item.messages()
                self.told[stream] += map(rpc_pb2.WatchResponse.FromString, messages)

    def settle(self) -> None:
        """Sync all watchers that can be synced."""
        self.notify()
        self.take()
        for _ in range(10_000):
            if not self.watches.has_work:
                break
            self.watches.sync_step()
            self.take()
        else:
            raise AssertionError("the watchable store always has more work")
        self.watches.check_invariants()

    def hear(self, stream: int) -> list[rpc_pb2.WatchResponse]:
        """Return what the stream was told since the last call."""
        told, self.told[stream] = self.told[stream], []
        return told

    def lines(self, stream: int) -> list[str]:
        """Return what the stream was told, a line each: header revision, id, then what it says."""
        return [describe(response) for response in self.hear(stream)]


def describe(response: rpc_pb2.WatchResponse) -> str:
    header = response.header
    assert (header.cluster_id, header.member_id, header.raft_term) == (CLUSTER_ID, MEMBER_ID, TERM)
    words = [f"rev={header.revision}", f"w{response.watch_id}"]
    words += [name for name in ("created", "canceled", "fragment") if getattr(response, name)]
    if response.compact_revision:
        words.append(f"compact_revision={response.compact_revision}")
    if response.cancel_reason:
        words.append(f"reason={response.cancel_reason}")
    for event in response.events:
        kind = "delete" if event.type == kv_pb2.Event.DELETE else "put"
        value = f"={event.kv.value.decode()}" if event.kv.value else ""
        previous = f"({event.prev_kv.value.decode()})" if event.HasField("prev_kv") else ""
        words.append(f"{kind}:{event.kv.key.decode()}{value}@{event.kv.mod_revision}{previous}")
    return " ".join(words)
