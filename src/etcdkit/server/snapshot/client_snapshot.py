"""Reads a snapshot for a client: the store as a bbolt file, the v2 store of the same entry, and their SHA-256.

The v2 store is encoded twice: first only to count its bytes, because the first response names the size of the file,
and then piece by piece, as the client reads. So a backup needs neither a copy in memory, nor room on the disk.
"""

import hashlib
from collections.abc import AsyncGenerator, Callable, Generator
from typing import Final

from etcdkit.base.disk.file_digest import DIGEST_BYTES
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.state.v2store import Moment, V2Store
from etcdkit.state.v2store.user_content import begin_backup
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.bolt.v2_trailer import encode_trailer_end

# Upstream's snapshotSendBufferSize.
SNAPSHOT_BLOB_BYTES: Final = 32 * 1024
# So much is passed on in one turn.
TURN_BYTES: Final = 32 * SNAPSHOT_BLOB_BYTES


class ClientSnapshot:
    """Call `wait_begun` first, then `read_blobs` and `read_digest`, and `close` in any case."""

    def __init__(self, backend: ServerBackend, v2store: V2Store, may_have_v2: Callable[[], bool]) -> None:
        """`may_have_v2` is asked when the content is decided. Raise OSError."""
        self._v2store = v2store
        self._may_have_v2 = may_have_v2
        self._moment: Moment | None = None
        self._json_bytes = 0
        self._trailer_end = b""  # empty if the file has no trailer
        self._trailer = self._encode_trailer()
        self._unread = bytearray()  # of the trailer
        self._sha256 = hashlib.sha256()  # only of a file with a trailer: the export's process hashes all others
        self._export = ExportStream(backend, self._take_moment)

    def _take_moment(self) -> None:
        if self._may_have_v2():
            self._moment = begin_backup(self._v2store)
        else:
            self._trailer_end = encode_trailer_end(0)

    @property
    def size(self) -> int:
        """Bytes of the file, without its SHA-256."""
        return self._export.size + self._json_bytes + len(self._trailer_end)

    async def wait_begun(self) -> None:
        """Wait until `size` is known. Raise JobError."""
        await self._export.wait_begun()
        if self._moment is not None:
            for piece in self._moment.encode_pieces():
                self._json_bytes += len(piece)
                await wait_for_turn("snapshots")
            self._trailer_end = encode_trailer_end(self._json_bytes)

    async def read_blobs(self) -> AsyncGenerator[bytes]:
        """Yield `size` bytes. Raise OSError."""
        for start in range(0, self.size, SNAPSHOT_BLOB_BYTES):
            if start and start % TURN_BYTES == 0:
                await wait_for_turn("snapshots")
            blob = await self._read(start, min(start + SNAPSHOT_BLOB_BYTES, self.size))
            if self._trailer_end:
                self._sha256.update(blob)
            yield blob

    async def _read(self, start: int, stop: int) -> bytes:
        end = self._export.size
        pages = await self._export.read(max(min(stop, end) - start, 0))
        return pages if stop <= end else pages + await self._read_trailer(stop - max(start, end))

    async def _read_trailer(self, size: int) -> bytes:
        while len(self._unread) < size:
            self._unread += next(self._trailer)
            await wait_for_turn("snapshots")
        data = bytes(self._unread[:size])
        del self._unread[:size]
        return data

    def _encode_trailer(self) -> Generator[bytes]:
        size = 0
        for piece in () if self._moment is None else self._moment.encode_pieces():
            size += len(piece)
            assert size <= self._json_bytes
            yield piece
        assert size == self._json_bytes, "a moment gives the same JSON each time"
        yield self._trailer_end

    async def read_digest(self) -> bytes:
        """Raise OSError if the export has not ended well."""
        of_pages = await self._export.read(DIGEST_BYTES)
        return self._sha256.digest() if self._trailer_end else of_pages

    def close(self) -> None:
        self._export.close()
        self._trailer.close()
        self._moment = None
