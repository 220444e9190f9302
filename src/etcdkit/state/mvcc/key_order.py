"""Keys in sorted order: a B+ tree of two levels, in which no step takes long, however many keys there are.

    bounds             k4            k8
    leaves    [k1 k3]  |  [k5 k6 k7] |  [k8 k9]

Rules
  * There is one leaf more than bounds. Leaf n has the keys from bound n-1 up to, and without, bound n.
  * Only the first leaf may be empty.
  * New keys of a leaf are `pending` until there are many, or until its order is needed: they share its cache misses.

`sortedcontainers` is not used, because it cannot load sorted runs in bulk, and keeps its lists private.
"""

import ctypes
from bisect import bisect_left, bisect_right, insort
from collections.abc import Collection, Iterator, Sequence
from itertools import islice
from time import sleep
from typing import Final

from etcdkit.base.invariant import InvariantError

# Of one leaf.
PENDING_MAX: Final = 64
# A longer leaf is split. Its pending keys count.
LEAF_KEYS_MAX: Final = 1024
# While keys are loaded, other threads may run after so many: some milliseconds.
LOAD_KEYS: Final = 4096


class KeyOrder:
    """A sorted set of keys."""

    __slots__ = ("_bounds", "_leaves", "_pending", "_count")

    def __init__(self, parts: Sequence[Collection[bytes]] = ()) -> None:
        """Begin with the keys of all `parts`. It may run on a thread: it never keeps the interpreter lock for long."""
        self._bounds: list[bytes] = []
        self._leaves = [untracked([])]
        self._count = 0
        for run in _sorted_runs(parts):
            for at in range(0, len(run), LEAF_KEYS_MAX):
                self._bounds.append(run[at])
                self._leaves.append(untracked(run[at : at + LEAF_KEYS_MAX]))
            self._count += len(run)
        self._pending = [untracked([]) for _ in self._leaves]

    def __len__(self) -> int:
        return self._count

    def add(self, key: bytes) -> None:
        """Add a new key."""
        number = bisect_right(self._bounds, key)
        pending = self._pending[number]
        pending.append(key)
        self._count += 1
        if len(self._leaves[number]) + len(pending) > LEAF_KEYS_MAX:
            self._split(number)
        elif len(pending) >= PENDING_MAX:
            self._settle(number)

    def add_sorted(self, keys: list[bytes]) -> None:
        """Add new keys that are sorted. Those that become neighbours share one search."""
        done = 0
        while done < len(keys):
            number, at = self._find(keys[done])
            leaf = self._leaves[number]
            following = leaf[at] if at < len(leaf) else self._bounds[number] if number < len(self._bounds) else None
            end, end_max = done + 1, min(len(keys), done + LEAF_KEYS_MAX - len(leaf))
            while end < end_max and (following is None or keys[end] < following):
                end += 1
            leaf[at:at] = keys[done:end]
            self._count += end - done
            done = end
            if len(leaf) > LEAF_KEYS_MAX:
                self._split(number)

    def _settle(self, number: int) -> list[bytes]:
        """Return a leaf, with its pending keys in their places."""
        leaf, pending = self._leaves[number], self._pending[number]
        if pending:
            for key in pending:
                insort(leaf, key)
            pending.clear()
        return leaf

    def _split(self, number: int) -> None:
        leaf = self._settle(number)
        half = len(leaf) // 2
        self._bounds.insert(number, leaf[half])
        self._leaves.insert(number + 1, untracked(leaf[half:]))
        self._pending.insert(number + 1, untracked([]))
        del leaf[half:]

    def remove_sorted(self, keys: list[bytes]) -> None:
        """Remove known keys that are sorted. Neighbours share one search."""
        done = 0
        while done < len(keys):
            number, at = self._find(keys[done])
            leaf, end = self._leaves[number], at
            while done < len(keys) and end < len(leaf) and leaf[end] == keys[done]:
                done += 1
                end += 1
            if end == at:
                raise InvariantError(f"removing {keys[done]!r}, which is not in the index")
            del leaf[at:end]
            self._count -= end - at
            self._join_if_small(number)

    def _join_if_small(self, number: int) -> None:
        """Move the keys of a leaf that has none pending to the previous one."""
        leaf = self._leaves[number]
        if number and (not leaf or len(leaf) + len(self._leaves[number - 1]) <= LEAF_KEYS_MAX // 2):
            self._leaves[number - 1].extend(leaf)
            del self._leaves[number]
            del self._pending[number]
            del self._bounds[number - 1]

    def between(self, start: bytes, end: bytes | None, limit: int = 0) -> list[bytes]:
        """Return the keys of [start, end), at most `limit`. An end of None is no end, a limit of 0 is no limit."""
        first, at = self._find(start)
        last, end_at = self._find(end)
        wanted = limit or self._count
        found: list[bytes] = []
        for number in range(first, last + 1):
            leaf = self._settle(number)
            found += leaf[at : min(end_at if number == last else len(leaf), at + wanted - len(found))]
            if len(found) == wanted:
                break
            at = 0
        return found

    def count(self, start: bytes, end: bytes | None) -> int:
        """Return how many keys are in [start, end). It looks only at the length of each leaf."""
        if not self._count or (end is not None and end <= start):
            return 0
        first, at = self._find(start)
        last, end_at = self._find(end)
        count = end_at - at
        for number in range(first, last):
            count += len(self._leaves[number]) + len(self._pending[number])
        return count

    def clear_steps(self) -> Iterator[None]:
        """Remove all keys, yielding between leaves."""
        while self._bounds:
            self._bounds.pop()
            self._count -= len(self._leaves.pop()) + len(self._pending.pop())
            yield None
        self._leaves[0].clear()
        self._pending[0].clear()
        self._count = 0

    def _find(self, key: bytes | None) -> tuple[int, int]:
        """Return the leaf and the position where a key is, or would be. None: after the last key."""
        number = len(self._bounds) if key is None else bisect_right(self._bounds, key)
        leaf = self._settle(number)
        return number, len(leaf) if key is None else bisect_left(leaf, key)


def _sorted_runs(parts: Sequence[Collection[bytes]]) -> Iterator[list[bytes]]:
    """Yield all keys in order, in short lists. A sample sort: one call of `sorted` would stop all other threads."""
    samples: list[bytes] = []
    for part in parts:
        # The parts of an index are similar. If all began at 0, their samples would be neighbours.
        samples += islice(part, len(samples) % LEAF_KEYS_MAX, None, LEAF_KEYS_MAX)
        if len(part) >= LOAD_KEYS:
            sleep(0)  # compiled code never gives up the interpreter lock by itself
    samples.sort()
    runs = [untracked([]) for _ in range(len(samples) + 1)]
    done = 0
    for part in parts:
        for key in part:
            runs[bisect_right(samples, key)].append(key)
            done += 1
            if done % LOAD_KEYS == 0:
                sleep(0)
    for run in runs:
        run.sort()
        yield run
        run.clear()
        if done >= LOAD_KEYS:
            sleep(0)


def untracked(keys: list[bytes]) -> list[bytes]:
    """Hide a list from the garbage collector, which would visit each key. Bytes cannot be part of a cycle."""
    ctypes.pythonapi.PyObject_GC_UnTrack(ctypes.py_object(keys))
    return keys
