"""A cache of read responses, for clients that accept slightly old data (`serializable`).

Rules
  * A response is used for CACHE_SECONDS_MAX at most, and only for the same token.
  * A write through this proxy, or a watched event, removes every response that it may have changed, before the client
    is answered. A read that was in progress at that time is not stored: it may be older than the write.
  * Equal reads that overlap share one entry. It keeps the response of the latest read that has one.

etcd keeps responses until a write through the same proxy changes them, and gives them to clients with any token.
Upstream: server/proxy/grpcproxy/cache.
"""

from collections import defaultdict
from collections.abc import Callable
from typing import Final

from etcdkit.client.rpc.request import ZERO_BYTE

# If thousands of clients poll a key, the members get only one read per second.
CACHE_SECONDS_MAX: Final = 1.0
# As upstream.
ENTRIES_MAX: Final = 2048
# Larger responses are not stored.
ANSWER_BYTES_MAX: Final = 64 * 1024

# The token, and the request in its serializable form.
type Name = tuple[bytes, bytes]


class CachedRange:
    """Equal reads, and their response once one has arrived."""

    __slots__ = ("name", "key", "end", "answer", "expires_at", "begun", "answered")

    def __init__(self, name: Name, key: bytes, end: bytes) -> None:
        self.name = name
        self.key = key
        self.end = end
        self.answer: bytes | None = None
        self.expires_at = 0.0
        self.begun = 0  # The number of the latest read.
        self.answered = 0  # The number of the read that gave `answer`.

    @property
    def size_bytes(self) -> int:
        return sum(map(len, (*self.name, self.key, self.end, self.answer or b"")))


class RangeCache:
    """The cache. Invariant: every entry is in `_entries`, and in `_single` or `_ranges` by its keys."""

    def __init__(self, get_time: Callable[[], float], bytes_max: int = ENTRIES_MAX * ANSWER_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._bytes = 0  # Invariant: the sum over `_entries`.
        self._get_time = get_time
        self._entries: dict[Name, CachedRange] = {}  # The oldest one first.
        self._single: defaultdict[bytes, dict[CachedRange, None]] = defaultdict(dict)
        self._ranges: dict[CachedRange, None] = {}
        self.hits = 0
        self.misses = 0

    def __len__(self) -> int:
        return len(self._entries)

    def find(self, name: Name) -> bytes | None:
        entry = self._entries.get(name)
        if entry is not None and entry.answer is not None and self._get_time() < entry.expires_at:
            self.hits += 1
            return entry.answer
        self.misses += 1
        return None

    def begin(self, name: Name, key: bytes, end: bytes) -> tuple[CachedRange, int]:
        """Call this before a read is sent; `finish` stores the response unless a write came in between."""
        entry = self._entries.pop(name, None)
        if entry is None:
            entry = CachedRange(name, key, end)
            self._bytes += entry.size_bytes
        self._entries[name] = entry
        entry.begun += 1
        if end:
            self._ranges[entry] = None
        else:
            self._single[key][entry] = None
        self._evict()
        return entry, entry.begun

    def finish(self, read: tuple[CachedRange, int], answer: bytes | None) -> None:
        """Store the response of a read; None if it failed."""
        entry, number = read
        if self._entries.get(entry.name) is not entry or number < entry.answered:
            return
        if answer is None or len(answer) > ANSWER_BYTES_MAX:
            self._remove(entry)
        else:
            self._bytes += len(answer) - len(entry.answer or b"")
            entry.answer, entry.answered = answer, number
            entry.expires_at = self._get_time() + CACHE_SECONDS_MAX
            self._evict()

    def invalidate(self, key: bytes, end: bytes = b"") -> None:
        """Remove the responses that contain the key, or keys of the range: they may have changed."""
        if not self._entries:
            return
        found = [entry for entry in self._ranges if _overlap(entry.key, entry.end, key, end)]
        if end:
            found += [entry for each, group in self._single.items() if _is_in(each, key, end) for entry in group]
        else:
            found += self._single.get(key, ())
        for entry in found:
            self._remove(entry)

    def clear(self) -> None:
        self._bytes = 0
        self._entries.clear()
        self._single.clear()
        self._ranges.clear()

    def _evict(self) -> None:
        while len(self._entries) > ENTRIES_MAX or self._bytes > self._bytes_max:
            self._remove(next(iter(self._entries.values())))

    def _remove(self, entry: CachedRange) -> None:
        self._bytes -= entry.size_bytes
        del self._entries[entry.name]
        if entry.end:
            del self._ranges[entry]
            return
        group = self._single[entry.key]
        del group[entry]
        if not group:
            del self._single[entry.key]


def _is_in(key: bytes, first: bytes, end: bytes) -> bool:
    return first <= key and (end == ZERO_BYTE or key < end)


def _overlap(key: bytes, end: bytes, other: bytes, other_end: bytes) -> bool:
    """Return whether two ranges have a key in common; the second may be a single key."""
    if not other_end:
        return _is_in(other, key, end)
    return (end == ZERO_BYTE or other < end) and (other_end == ZERO_BYTE or key < other_end)
