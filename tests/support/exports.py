"""Exports of a store for tests: written to a file, or made up of given bytes."""

import hashlib
import io
import time
from contextlib import closing

SHA256_BYTES = 32


def save_stream(job, path):
    """Write the file of an export that has begun to `path`, and check the hash after it."""
    job.stream.setblocking(True)
    with closing(job), job.stream.makefile("rb") as stream:
        content = stream.read(job.size)
        assert stream.read(SHA256_BYTES) == hashlib.sha256(content).digest()
    path.write_bytes(content)
    return path


def export_to_file(backend, path, on_decided=None, is_native=False):
    with closing(backend.start_export(on_decided, is_native)) as job:
        while not job.poll():
            backend.poll(time.monotonic())
            time.sleep(0.001)
        assert job.index == backend.consistent_index
        return save_stream(job, path)


class BytesDatabase:
    """A database for `send_snapshot`. It may announce more bytes than it has."""

    def __init__(self, content, size=None, is_native=False):
        self.is_native = is_native
        self.size = len(content) if size is None else size
        self._file = io.BytesIO(content + hashlib.sha256(content).digest())

    async def read(self, size):
        piece = self._file.read(size)
        if len(piece) < size:
            raise OSError("the database ended early")
        return piece
