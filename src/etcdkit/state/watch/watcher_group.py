"""Watcher groups: an index that finds the attached watchers of a changed key.

    exact[key]   ----+
                     +-->  WatchedRange  --bits-->  Variant  --stream-->  Bucket: id fields of its watchers
    ranges.stab(key) +     (a key or range)     (filters ...)

One response body is made per watched range and variant, and all watchers of a bucket get it together: the bucket groups
their id fields by length (`runs`), so that all messages of a run have the same size.
"""

from collections.abc import Sequence
from typing import Final

from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.event import WatchEvent
from etcdkit.state.watch.range_tree import RangeTree
from etcdkit.state.watch.watcher import ATTACHED, Bucket, Stream, Watcher

# Cached look-ups in the tree, dropped when the ranges change. A hot key then costs one dict look-up.
STAB_CACHE_ENTRIES_MAX: Final = 4096
# The cache also keeps deleted keys, and a key may be as large as a request.
STAB_CACHE_KEY_BYTES_MAX: Final = 1024


class WatchedRange:
    """A watcher group: all watchers of one key, or of one range of keys."""

    __slots__ = ("key", "range_end", "variants")

    def __init__(self, key: bytes, range_end: bytes | None) -> None:
        self.key = key
        self.range_end = range_end
        self.variants: dict[int, dict[Stream, Bucket]] = {}  # by the watchers' bits


class WatcherGroup:
    """The watcher groups of all attached watchers."""

    __slots__ = ("_exact", "_by_range", "_tree", "_stabbed")

    def __init__(self) -> None:
        self._exact: dict[bytes, WatchedRange] = {}
        self._by_range: dict[tuple[bytes, bytes], WatchedRange] = {}
        self._tree: RangeTree[WatchedRange] = RangeTree()  # Invariant: the ranges of _by_range.
        self._stabbed: dict[bytes, list[WatchedRange]] = {}  # Invariant: what _tree.stab would return.

    def attach(self, watcher: Watcher) -> None:
        watched = self._find(watcher) or self._add(watcher)
        buckets = watched.variants.setdefault(watcher.bits, {})
        bucket = buckets.get(watcher.stream)
        if bucket is None:
            bucket = buckets[watcher.stream] = Bucket(watcher.stream)
        bucket.add(watcher)
        watcher.bucket = bucket
        watcher.state = ATTACHED

    def detach(self, watcher: Watcher) -> None:
        """Remove an attached watcher; the caller sets its next state."""
        bucket = watcher.bucket
        assert bucket is not None
        watcher.bucket = None
        bucket.remove(watcher)
        if bucket.watchers:
            return
        watched = self._find(watcher)
        assert watched is not None
        buckets = watched.variants[watcher.bits]
        del buckets[watcher.stream]
        if buckets:
            return
        del watched.variants[watcher.bits]
        if not watched.variants:
            self._drop(watched)

    def match(self, changes: Sequence[Change]) -> dict[WatchedRange, list[WatchEvent]]:
        """Return the events of `changes` for each watcher group that they concern, in order."""
        matched: dict[WatchedRange, list[WatchEvent]] = {}
        exact = self._exact
        has_ranges = bool(self._by_range)
        stabbed = self._stabbed
        for change in changes:
            key = change.key
            event = None
            watched = exact.get(key)
            if watched is not None:
                event = WatchEvent(change)
                events = matched.get(watched)
                if events is None:
                    matched[watched] = [event]
                else:
                    events.append(event)
            if not has_ranges:
                continue
            watched_ranges = stabbed.get(key)
            if watched_ranges is None:
                watched_ranges = self._stab(key)
            if not watched_ranges:
                continue
            if event is None:
                event = WatchEvent(change)
            for watched in watched_ranges:
                events = matched.get(watched)
                if events is None:
                    matched[watched] = [event]
                else:
                    events.append(event)
        return matched

    def _stab(self, key: bytes) -> list[WatchedRange]:
        if len(key) > STAB_CACHE_KEY_BYTES_MAX:
            return self._tree.stab(key)
        if len(self._stabbed) >= STAB_CACHE_ENTRIES_MAX:
            self._stabbed.clear()
        found = self._stabbed[key] = self._tree.stab(key)
        return found

    def _find(self, watcher: Watcher) -> WatchedRange | None:
        if watcher.range_end is None:
            return self._exact.get(watcher.key)
        return self._by_range.get((watcher.key, watcher.range_end))

    def _add(self, watcher: Watcher) -> WatchedRange:
        watched = WatchedRange(watcher.key, watcher.range_end)
        if watched.range_end is None:
            self._exact[watched.key] = watched
        else:
            self._by_range[(watched.key, watched.range_end)] = watched
            self._tree.insert(watched.key, watched.range_end, watched)
            self._stabbed.clear()
        return watched

    def _drop(self, watched: WatchedRange) -> None:
        if watched.range_end is None:
            del self._exact[watched.key]
        else:
            del self._by_range[(watched.key, watched.range_end)]
            self._tree.remove(watched.key, watched.range_end)
            self._stabbed.clear()

    def check_invariants(self) -> None:
        self._tree.check_invariants()
        assert len(self._tree) == len(self._by_range)
        for (start, end), watched in self._by_range.items():
            assert (watched.key, watched.range_end) == (start, end)
        for watched in (*self._exact.values(), *self._by_range.values()):
            assert watched.variants
            for bits, buckets in watched.variants.items():
                assert buckets
                for stream, bucket in buckets.items():
                    assert bucket.watchers and bucket.stream is stream
                    for watcher in bucket.watchers.values():
                        assert watcher.state == ATTACHED and watcher.bucket is bucket and watcher.bits == bits
