"""Writes a store as a bbolt file, in a separate process, so that the member's event loop is not blocked.

    python -m etcdkit.storage.bolt.export GENERATION CONSISTENT_INDEX (file PATH | stream DESCRIPTOR)

It opens LMDB read-only and prints to standard output, one line each:

    opened <consistent index>        the read transaction has begun: the member may commit again
    size <bytes>                     only for a stream: so many bytes will come there, and then their SHA-256
    done <bytes>                     everything is written

An LMDB reader always gets the latest commit, so the member holds commits back until "opened". If the store has another
index than expected, the export fails. The parent is backend.export_job.
"""

from __future__ import annotations

import gc
import hashlib
import io
import os
import select
import shutil
import sys
import tempfile
import time
from pathlib import Path
from typing import IO, Any, Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets, meta

# The member shares the cores with this process and has priority.
NICENESS: Final = 5
# Small enough to stay in the processor's cache until it is hashed and written.
WRITE_BUFFER_BYTES: Final = 128 * 1024
CHUNK_RECORDS: Final = 250
# While the read transaction is open, LMDB reuses no pages, and the store grows towards its quota. So a client that has
# not taken a stream after this time gets the rest from a temporary file.
STREAM_SECONDS_MAX: Final = 20.0


class _HashedStream(io.RawIOBase):
    """Hashes what is written, and passes it on: to the stream while there is time, then to a file."""

    def __init__(self, descriptor: int, rest: IO[bytes]) -> None:
        self.sha256 = hashlib.sha256()
        self._descriptor = descriptor
        self._rest = rest
        self._deadline = time.monotonic() + STREAM_SECONDS_MAX
        self._room = select.poll()
        self._room.register(descriptor, select.POLLOUT)

    def writable(self) -> bool:
        return True

    def write(self, data: Any, /) -> int:
        written = os.write(self._descriptor, data) if self._wait_room() else self._rest.write(data)
        self.sha256.update(data[:written])
        return written

    def _wait_room(self) -> bool:
        """Wait until the stream takes data; return False once the time is over."""
        while (seconds := self._deadline - time.monotonic()) > 0:
            if self._room.poll(seconds * 1000):
                return True
        return False


def _write_buckets(reader: BackendReader, writer: BoltWriter) -> int:
    for bucket in buckets.ALL:
        writer.add_bucket(buckets.NAMES[bucket], reader.iterate_chunks(bucket, b"", None, size=CHUNK_RECORDS))
    return writer.finish()


def _write_file(reader: BackendReader, path: Path) -> int:
    with open(path, "wb", buffering=WRITE_BUFFER_BYTES, opener=_open_private) as file:
        return file.truncate(_write_buckets(reader, BoltWriter(file)))


def _write_stream(reader: BackendReader, descriptor: int) -> int:
    counter = BoltWriter(None)
    size = _write_buckets(reader, counter)
    print(f"size {size}", flush=True)
    with tempfile.TemporaryFile(dir=reader.version.path.parent) as rest, open(descriptor, "wb") as stream:
        os.set_blocking(descriptor, False)
        hashed = _HashedStream(descriptor, rest)
        with io.BufferedWriter(hashed, WRITE_BUFFER_BYTES) as file:
            _write_buckets(reader, BoltWriter(file, metas=counter.metas))
        reader.close()
        os.set_blocking(descriptor, True)
        rest.seek(0)
        shutil.copyfileobj(rest, stream)
        stream.write(hashed.sha256.digest())
    return size


def run(version_path: Path, expected_index: int, target: Path | int) -> None:
    """Export the store as the module's docstring says. Raise StorageError."""
    version = StoreVersion(version_path, readonly=True)
    reader = BackendReader(version)
    index = meta.decode_u64(reader.get(buckets.META, meta.CONSISTENT_INDEX))
    if index != expected_index:
        raise StorageError(f"the store is at index {index}, the export expects {expected_index}")
    print(f"opened {index}", flush=True)
    size = _write_file(reader, target) if isinstance(target, Path) else _write_stream(reader, target)
    reader.close()
    version.close()
    print(f"done {size}", flush=True)


def main(arguments: list[str]) -> int:
    """Run the child process; return its exit status."""
    os.nice(NICENESS)
    gc.disable()  # millions of pairs, and no cycles
    version, index, kind, target = arguments
    try:
        run(Path(version), int(index), Path(target) if kind == "file" else int(target))
    except (StorageError, OSError) as error:
        print(f"export: {error}", file=sys.stderr)
        return 1
    return 0


def _open_private(path: str, flags: int) -> int:
    # After O_TRUNC, ext4 writes the whole file to the disk when it is closed, and syncs of the log wait for that.
    return os.open(path, flags & ~os.O_TRUNC | os.O_CLOEXEC, 0o600)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
