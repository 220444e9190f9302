"""Hash(): a checksum of the whole store, equal on all members that hold the same data.

CRC32C over, for each bucket in order of names: its name, then key and value of each item in order. Keys that differ
between members by design are left out (schema.meta.NOT_HASHED). The time grows with the data, so it is done in slices,
over a view of the backend.
"""

from collections.abc import Generator

import google_crc32c

from etcdkit.storage.backend.chunks import join_chunk
from etcdkit.storage.backend.reader import Item
from etcdkit.storage.backend.view import BackendView
from etcdkit.storage.schema import buckets, meta


class HashJob:
    """A running hash: call `step` until it returns True, then `crc` is the result."""

    def __init__(self, view: BackendView, *, consistent_index: int) -> None:
        self.crc = 0
        self.consistent_index = consistent_index
        self.is_done = False
        self._view = view
        self._parts = self._iterate()

    def step(self) -> bool:
        """Hash about the next thousand items; return whether everything is done."""
        if self.is_done:
            return True
        part = next(self._parts, None)
        if part is None:
            self.close()
            return True
        self.crc = google_crc32c.extend(self.crc, part)
        return False

    def close(self) -> None:
        """Close the view, also if the hash is not finished."""
        if not self.is_done:
            self.is_done = True
            self._parts.close()
            self._view.close()

    def _iterate(self) -> Generator[bytes]:
        for bucket in buckets.ALL:
            yield buckets.NAMES[bucket]
            for items in self._view.iterate(bucket):
                yield join_chunk(_hashed(bucket, items))


def _hashed(bucket: buckets.Bucket, items: list[Item]) -> list[Item]:
    if bucket != buckets.META:
        return items
    return [item for item in items if item[0] not in meta.NOT_HASHED]
