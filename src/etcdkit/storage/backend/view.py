"""A view of a backend: its content at one moment, for work that takes many turns of the loop.

It has a read transaction of its own, and the writes that were not committed yet. The transaction pins pages of LMDB
until the view is closed.
"""

from collections.abc import Iterator

from etcdkit.storage.backend.buffer import Table, items_between
from etcdkit.storage.backend.reader import CHUNK_ITEMS, BackendReader, Item, iterate_merged
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema.buckets import Bucket


class BackendView:
    """Make it with `Backend.open_view`, and close it."""

    def __init__(self, version: StoreVersion, overlays: list[Table], appended: list[Table]) -> None:
        self._reader = BackendReader(version)
        self._overlays = overlays
        self._appended = appended
        version.pins += 1

    def iterate(
        self, bucket: Bucket, start: bytes = b"", end: bytes | None = None, size: int = CHUNK_ITEMS
    ) -> Iterator[list[Item]]:
        """Yield the items with start <= key < end (None: to the last) in order, in lists of about `size`."""
        overlay = items_between(self._overlays[bucket], start, end)
        return iterate_merged(self._reader, overlay, self._appended, bucket, start, end, size)

    def close(self) -> None:
        self._reader.close()
        self._reader.version.pins -= 1
