"""The key index: every key's revisions in memory, and the keys in order.

    histories   key -> history (key_history.py)      exact reads and writes touch only this
    live        the keys that exist now, sorted      ranges
    dead        the other keys, sorted: their newest record is a tombstone

Deleted keys stay until a compaction, and a queue or a lock leaves far more of them than live ones. So a range at the
newest revision looks only at `live`. For a recent revision, the keys that were `deleted` since then are added. Only a
range at an older one walks `dead`.

The keys of a range are counted without a walk. For a recent revision, the keys that were `created` and `deleted` since
then correct that number.

Rules
  * Each key of `histories` is either in `live` or in `dead`.
  * Records are added in ascending order, across all keys.
  * Every read names its revision, and sees nothing newer: `bound_of` decides that.

Upstream: mvcc/index.go.
"""

from collections.abc import Iterator
from time import sleep
from typing import TYPE_CHECKING, Final

from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc import key_history
from etcdkit.state.mvcc.key_history import (
    HEAD_BYTES,
    LAST_KIND,
    RECORD_BYTES,
    TOMBSTONE,
    History,
    bound_after,
    main_of,
    pack_head_into,
    record_at,
)
from etcdkit.state.mvcc.key_order import KeyOrder
from etcdkit.state.mvcc.recent_keys import RecentKeys

if TYPE_CHECKING:
    from mypy_extensions import i64

# Higher than every revision, and small enough to be a machine integer in compiled code.
NEWEST: Final = 1 << 60
# As the revision of a walk: it yields all known keys.
EVERY_REVISION: Final = -1
# Keys that a walk yields at a time.
WALK_KEYS: Final = 1000
# One key of a walk costs as much as a look at so many recent keys.
WALK_COST: Final = 16

# A dict that grows moves all of its entries at once, 40 ms for 700,000 keys. So there are many, which grow one by one.
SHARDS: Final = 64  # a power of two

type Shard = dict[bytes, History]


def make_shards[Value]() -> list[dict[bytes, Value]]:
    """Return the empty parts of a large mapping by key."""
    return [{} for _ in range(SHARDS)]


def shard_of[Value](shards: list[dict[bytes, Value]], key: bytes) -> dict[bytes, Value]:
    """Return the part where a key belongs."""
    # The lowest bits choose the place within a dict: with them, keys of one shard would collide there.
    hashed: i64 = hash(key)  # as an `int`, every second hash is a long integer, which is slow in compiled code
    return shards[(hashed >> 32) & (SHARDS - 1)]


class Index:
    """key -> revisions."""

    __slots__ = ("histories", "live", "dead", "created", "deleted", "revision", "content_bytes")

    def __init__(self) -> None:
        self.histories: list[Shard] = make_shards()
        self.live = KeyOrder()
        self.dead = KeyOrder()
        self.created = RecentKeys()
        self.deleted = RecentKeys()
        self.revision = 0  # Invariant: no record has a higher main revision.
        self.content_bytes = 0  # Invariant: the length of all keys and histories. To add it up would take seconds.

    def __len__(self) -> int:
        """Return how many keys exist now."""
        return len(self.live)

    # -- writing

    def put(self, key: bytes, record: bytes, main: int) -> tuple[int, int]:
        """Add a put of main revision `main`; return (created, version) of the key from now on."""
        self.revision = main
        self.content_bytes += RECORD_BYTES
        histories = shard_of(self.histories, key)
        history = histories.get(key)
        if history is None:
            histories[key] = record
            self.content_bytes += len(key)
            self.live.add(key)
            self.created.add(key, main)
            return main, 1
        if type(history) is bytes:
            histories[key] = key_history.widen(history, record)
            self.content_bytes += HEAD_BYTES
            return main_of(history), 2
        if history[LAST_KIND] == TOMBSTONE:
            self.dead.remove_sorted([key])
            self.live.add(key)
            self.created.add(key, main)
            history += record  # in place: it is a bytearray
            pack_head_into(history, 0, main, 1 - (len(history) - HEAD_BYTES) // RECORD_BYTES)
            return main, 1
        history += record
        return key_history.created_and_version(history)

    def delete(self, keys: list[bytes], records: list[bytes]) -> None:
        """Add a tombstone to each of the sorted `keys`, which exist."""
        for at, key in enumerate(keys):
            histories, record = shard_of(self.histories, key), records[at]
            history = histories[key]
            if type(history) is bytes:
                histories[key] = key_history.widen(history, record)
                self.content_bytes += HEAD_BYTES
            elif history[LAST_KIND] == TOMBSTONE:
                raise InvariantError(f"deleting {key!r}, which is deleted already")
            else:
                history += record  # in place: it is a bytearray
            self.content_bytes += RECORD_BYTES
            self.revision = main_of(record)
            self.deleted.add(key, self.revision)
        self.live.remove_sorted(keys)
        self.dead.add_sorted(keys)

    # -- reading

    def bound_of(self, revision: int) -> bytes | None:
        """Return the bound below which a read at `revision` sees records; None if it sees all, and needs no search."""
        return None if revision >= self.revision else bound_after(revision)

    def get(self, key: bytes, revision: int = NEWEST) -> bytes | None:
        """Return the record of the put in force at `revision`; None if the key did not exist then."""
        history, bound = shard_of(self.histories, key).get(key), self.bound_of(revision)
        if history is not None and bound is not None:
            return key_history.find_before(history, bound)
        if history is None or type(history) is bytes:
            return history
        if history[LAST_KIND] == TOMBSTONE:
            return None
        return record_at(history, -RECORD_BYTES)

    def history_of(self, key: bytes) -> History:
        """Return the history of a key that is known."""
        return shard_of(self.histories, key)[key]

    def is_deleted(self, key: bytes) -> bool:
        """Return whether a key that is known does not exist now."""
        return key_history.is_deleted(shard_of(self.histories, key)[key])

    def created_and_version(self, key: bytes, revision: int = NEWEST) -> tuple[int, int] | None:
        """Return the creation revision and the version of a key; None if it does not exist, or `revision` is old."""
        history = shard_of(self.histories, key).get(key) if self.bound_of(revision) is None else None
        if history is None or key_history.is_deleted(history):
            return None
        return key_history.created_and_version(history)

    def find_records(self, keys: list[bytes], revision: int) -> list[bytes]:
        """Return the records in force at `revision` of those `keys` that existed then, in the given order."""
        histories, bound = self.histories, self.bound_of(revision)
        found = []
        if bound is None:
            # In a loop of their own, the cache misses of the look-ups overlap.
            for history in [shard_of(histories, key)[key] for key in keys]:
                if type(history) is bytes:
                    found.append(history)
                elif history[LAST_KIND] != TOMBSTONE:
                    found.append(record_at(history, -RECORD_BYTES))
            return found
        for key in keys:
            record = key_history.find_before(shard_of(histories, key)[key], bound)
            if record is not None:
                found.append(record)
        return found

    def find_existing(self, keys: list[bytes], revision: int, limit: int) -> list[bytes]:
        """Return the first `limit` of those `keys` that existed at `revision`."""
        histories, bound = self.histories, self.bound_of(revision)
        found = []
        for key in keys:
            history = shard_of(histories, key).get(key)
            if history is None:
                continue
            if bound is None:
                exists = type(history) is bytes or history[LAST_KIND] != TOMBSTONE
            else:
                exists = key_history.find_before(history, bound) is not None
            if exists:
                found.append(key)
                if len(found) == limit:
                    break
        return found

    def count(self, start: bytes, end: bytes | None) -> int:
        """Return how many keys exist now in [start, end), without a walk."""
        return self.live.count(start, end)

    def find_count(self, start: bytes, end: bytes | None, revision: int) -> int | None:
        """Return how many keys existed in [start, end) at `revision`; None if a walk is needed, or faster."""
        if self.bound_of(revision) is None:
            return self.count(start, end)
        limit = WALK_COST * self.count_walked(start, end, revision)
        created = self.created.find_after(revision, start, end, limit)
        deleted = self.deleted.find_after(revision, start, end, limit)
        return None if created is None or deleted is None else self.count(start, end) - len(created) + len(deleted)

    def count_walked(self, start: bytes, end: bytes | None, revision: int) -> int:
        """Return about how many keys a walk over [start, end) at `revision` has to look at."""
        if revision >= self.revision:
            return self.count(start, end)
        dead_count, recent_count = self.dead.count(start, end), self.deleted.count_after(revision)
        return self.count(start, end) + (dead_count if recent_count is None else min(dead_count, recent_count))

    def walk(
        self, start: bytes, end: bytes | None, step: int = WALK_KEYS, step_max: int = 0, revision: int = EVERY_REVISION
    ) -> Iterator[list[bytes]]:
        """Yield the keys of [start, end) that exist at `revision`, and perhaps other known ones, in pieces.

        The pieces have `step` keys. With a larger `step_max`, they double up to that size. Keys may come and go between
        pieces.
        """
        while True:
            keys = self.live.between(start, end, step)
            if revision < self.revision:
                keys = self._add_deleted(keys, start, keys[-1] if len(keys) == step else end, step, revision)
            if keys:
                yield keys
            if len(keys) < step:
                return
            if step < step_max:
                step = min(2 * step, step_max)
            start = keys[-1] + b"\0"

    def _add_deleted(self, live: list[bytes], start: bytes, end: bytes | None, step: int, revision: int) -> list[bytes]:
        """Merge `live` with the deleted keys of [start, end) that may exist at `revision`. Return the first `step`."""
        dead_count = self.dead.count(start, end)
        if not dead_count:
            return live
        recent = self.deleted.find_after(revision, start, end, dead_count)
        # A recent key may have been deleted several times, and may exist again.
        deleted = self.dead.between(start, end, step) if recent is None else list(set(recent).difference(live))
        return sorted(live + deleted)[:step]

    # -- compaction

    def compact(self, key: bytes, bound: bytes, main: int, limit: int) -> list[bytes]:
        """Remove the records of one key that compaction at `main` makes unreadable, at most `limit`; return them."""
        histories = shard_of(self.histories, key)
        history = histories[key]
        self.content_bytes -= len(history)
        left, dropped = key_history.compact(history, bound, main, limit)
        if left is None:
            self.content_bytes -= len(key)
            self.dead.remove_sorted([key])
            del histories[key]
        else:
            self.content_bytes += len(left)
            if left is not history:
                histories[key] = left
        return dropped

    # -- restart

    def load(self, histories: list[Shard], revision: int) -> None:
        """Take over what was read from disk; `revision` is the newest. It may run on a thread."""
        self.created, self.deleted = RecentKeys(revision), RecentKeys(revision)
        self.histories, self.revision = histories, revision
        parts = [self._scan_loaded(shard) for shard in histories]
        self.live = KeyOrder([live for live, _ in parts])
        self.dead = KeyOrder([dead for _, dead in parts])

    def _scan_loaded(self, shard: Shard) -> tuple[list[bytes], list[bytes]]:
        """Count the size of a shard, and return its live and its deleted keys."""
        if len(shard) > WALK_KEYS:
            sleep(0)  # compiled code never gives up the interpreter lock by itself
        live: list[bytes] = []
        dead: list[bytes] = []
        for key, history in shard.items():
            self.content_bytes += len(key) + len(history)
            (dead if key_history.is_deleted(history) else live).append(key)
        return live, dead

    def swap(self, other: Index) -> None:
        """Exchange the content with another index. Walks in progress continue in the new content."""
        self.histories, other.histories = other.histories, self.histories
        self.revision, other.revision = other.revision, self.revision
        self.content_bytes, other.content_bytes = other.content_bytes, self.content_bytes
        self.live, other.live = other.live, self.live
        self.dead, other.dead = other.dead, self.dead
        self.created, other.created = other.created, self.created
        self.deleted, other.deleted = other.deleted, self.deleted

    def free_steps(self) -> Iterator[None]:
        """Free the memory of an index that is no longer used, yielding between slices."""
        self.content_bytes = 0
        for shard in self.histories:
            if len(shard) > WALK_KEYS:
                yield None
            shard.clear()
        yield from self.dead.clear_steps()
        yield from self.live.clear_steps()

    def check_invariants(self) -> None:
        """Raise InvariantError if the rules do not hold. Walks everything: for tests."""
        ordered = sorted([key for shard in self.histories for key in shard])
        live = [key for key in ordered if not self.is_deleted(key)]
        if live != self.live.between(b"", None):
            raise InvariantError(f"{len(live)} keys exist, live has {len(self.live)}")
        dead = [key for key in ordered if self.is_deleted(key)]
        if dead != self.dead.between(b"", None):
            raise InvariantError(f"{len(dead)} keys are deleted, dead has {len(self.dead)}")
        content_bytes = sum([len(key) + len(self.history_of(key)) for key in ordered])
        if content_bytes != self.content_bytes:
            raise InvariantError(f"keys and histories have {content_bytes} bytes, not {self.content_bytes}")
        for key in ordered:
            key_history.check_history(self.history_of(key))
