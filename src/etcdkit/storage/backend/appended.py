"""Appended records: many new records of the bucket `key` that wait for a commit, in the parts in which they were made.

To copy a million tombstones into the write buffer would stop the event loop for 0.1 s, and to free them for 25 ms. So
their parts stay beside the buffer. A later delete of such a record is in the buffer, and wins.
"""

from bisect import bisect_right
from typing import Final

from etcdkit.storage.backend.buffer import Table

# Parts that are freed in one turn: about half a millisecond, with a thousand records each.
FREED_PARTS: Final = 16


class AppendedRecords:
    """The parts of the frozen buffer, and after them those of the live one."""

    def __init__(self) -> None:
        # Invariant: no part is empty or ever changed, and the keys ascend through all of them.
        # They are above all keys that the backend's own read transaction sees.
        self.parts: list[Table] = []
        self._frozen_count = 0
        self._committed: list[Table] = []  # they wait to be freed

    def get(self, key: bytes) -> bytes | None:
        at = bisect_right(self.parts, key, key=_first_key)
        return self.parts[at - 1].get(key) if at else None

    def freeze(self) -> list[Table]:
        """Return the parts for the commit that begins now."""
        self._frozen_count = len(self.parts)
        return self.parts[:]

    def drop_frozen(self) -> None:
        """That commit is on disk."""
        self._committed += self.parts[: self._frozen_count]
        del self.parts[: self._frozen_count]
        self._frozen_count = 0

    @property
    def has_garbage(self) -> bool:
        return bool(self._committed)

    def free_some(self) -> None:
        del self._committed[-FREED_PARTS:]


def _first_key(part: Table) -> bytes:
    return next(iter(part))
