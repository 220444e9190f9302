"""Cache of recently read values, for clients that list the same keys again.

A record of the bucket `key` never changes, because its key is its revision. So a cached value stays valid, and no write
has to invalidate it. (Compaction removes records, but those are not requested any more.)

    young   takes the values that are read; when it is full, it becomes `old`
    old     is only searched; a value found there moves to `young`

Two dicts need less time than an LRU list: a hit costs one look-up. A value that is not requested while `young` fills up
is dropped.
"""

from collections.abc import Callable, Sequence
from typing import Final

# Limit of each of the two dicts: enough for the lists that clients page through, small beside a large store's index.
VERSION_BYTES_MAX: Final = 8 * 1024 * 1024
# Memory that an item takes besides its value: the key and the dict entry.
ITEM_BYTES: Final = 150
# A smaller value is not cached when it is read alone: its copies cost little.
SHARED_BYTES_MIN: Final = 32 * 1024

type Fetch = Callable[[Sequence[bytes]], list[bytes | None]]


class ValueCache:
    """A cache of immutable values by key, limited in size."""

    def __init__(self, version_bytes_max: int = VERSION_BYTES_MAX) -> None:
        self._limit = version_bytes_max
        self._young: dict[bytes, bytes] = {}
        self._old: dict[bytes, bytes] = {}
        self._young_bytes = 0

    def get_many(self, keys: Sequence[bytes], fetch: Fetch) -> list[bytes | None]:
        """Return the values of `keys`; `fetch` reads those that are not cached.

        `fetch` may return only the first of the values that it was asked for: then the result ends before the first
        missing one.
        """
        young = self._young
        try:
            return [young[key] for key in keys]
        except KeyError:
            return self._get_mixed(keys, fetch)

    def share(self, key: bytes, value: bytes) -> bytes:
        """Return the cached copy of a value that was just read, so that many responses need only one."""
        return self.get_many([key], lambda _: [value])[0] or value

    def clear(self) -> None:
        self._young = {}
        self._old = {}
        self._young_bytes = 0

    def _get_mixed(self, keys: Sequence[bytes], fetch: Fetch) -> list[bytes | None]:
        young, old = self._young, self._old
        values = [young[key] if key in young else old.get(key) for key in keys]
        fetched = fetch([keys[at] for at, value in enumerate(values) if value is None])
        used = 0
        for at, key in enumerate(keys):
            value = values[at]
            if value is None:
                if used == len(fetched):
                    return values[:at]
                value = values[at] = fetched[used]
                used += 1
            if value is not None and key not in young:
                self._add(key, value)
        return values

    def _add(self, key: bytes, value: bytes) -> None:
        if self._young_bytes >= self._limit:
            self._old, self._young = self._young, {}
            self._young_bytes = 0
        self._young[key] = value
        self._young_bytes += len(value) + ITEM_BYTES
