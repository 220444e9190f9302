"""Recent keys: lists the keys that were created lately, or those that were deleted lately, with their revisions.

Each page of a long list is read at the revision of the first page, and must count all keys after it. The index lists
and counts only the keys of the newest revision directly. Two of these lists give the difference to an older revision.
"""

from bisect import bisect_right
from typing import Final

# To look at so many takes about 2 ms. At this size, the older half is dropped.
KEYS_MAX: Final = 32_768


class RecentKeys:
    """Keys in the order of their revisions. A key may occur several times."""

    __slots__ = ("complete_after", "_revisions", "_keys")

    def __init__(self, revision: int = 0) -> None:
        self.complete_after = revision  # Invariant: no key of a later revision is missing.
        self._revisions: list[int] = []  # Invariant: never descending, and as long as `_keys`.
        self._keys: list[bytes] = []

    def add(self, key: bytes, revision: int) -> None:
        if len(self._keys) == KEYS_MAX:
            self.drop_until(self._revisions[KEYS_MAX // 2 - 1])
        self._revisions.append(revision)
        self._keys.append(key)

    def drop_until(self, revision: int) -> None:
        """Drop the keys of this revision and of all earlier ones."""
        self.complete_after = max(self.complete_after, revision)
        count = bisect_right(self._revisions, revision)
        del self._revisions[:count]
        del self._keys[:count]

    def count_after(self, revision: int) -> int | None:
        """Count the keys that are newer than `revision`. Return None if some were dropped."""
        return None if revision < self.complete_after else len(self._keys) - bisect_right(self._revisions, revision)

    def find_after(self, revision: int, start: bytes, end: bytes | None, limit: int) -> list[bytes] | None:
        """Return the keys of [start, end) that are newer than `revision`.

        Return None if some were dropped, or if there are more than `limit` to look at.
        """
        count = self.count_after(revision)
        if count is None or count > limit:
            return None
        return [key for key in self._keys[len(self._keys) - count :] if start <= key and (end is None or key < end)]
