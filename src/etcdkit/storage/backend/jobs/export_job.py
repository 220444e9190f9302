"""Snapshot of the store, written by a child process to a stream: as a bbolt file, or in the store's own format.

    start the child -> commit, child opens the store (commits are held) -> writing (commits continue)

When `index` is set, the content of the file is decided: exactly the effects up to that entry. `on_decided` is called at
that moment, so that the caller can copy the v2 store and the configuration of the same index.

The child is storage.export.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import closing
from typing import Final

from etcdkit.base import system
from etcdkit.base.invariant import InvariantError
from etcdkit.storage.backend.jobs.child_job import ChildJob, Steps
from etcdkit.storage.backend.jobs.child_process import Child
from etcdkit.storage.backend.jobs.runner import Host

# The child may be so far ahead of the reader.
STREAM_BUFFER_BYTES: Final = 1 << 20


class ExportJob(ChildJob):
    """One export. Backend.start_export creates it, Backend.poll advances it."""

    def __init__(self, host: Host, on_decided: Callable[[], None] | None = None, is_native: bool = False) -> None:
        """`stream` gives the file and then its SHA-256. The owner must call `close`. Raise OSError."""
        if is_native and not host.version.has_checksums:
            raise InvariantError("a store without checksums is not in the native format")
        super().__init__(host, "export")
        self.stream, self._child_end = socket.socketpair()
        self.stream.setblocking(False)
        system.tune_socket(self._child_end, socket.SOL_SOCKET, socket.SO_SNDBUF, STREAM_BUFFER_BYTES)
        self._on_decided = on_decided
        self.is_native = is_native  # A wish, until `size` is known.
        self._size: int | None = None

    def poll(self) -> bool:
        """Return whether `size` is known: the stream begins then. Raise JobError."""
        if self._error is not None:
            raise self._error
        return self._size is not None

    def poll_end(self) -> bool:
        """Return whether everything is written. Raise JobError if the job failed."""
        return self.poll() and self.is_over()

    @property
    def size(self) -> int:
        """Bytes of the complete file."""
        if self._size is None:
            raise InvariantError("the export is not complete")
        return self._size

    @property
    def holds_replaced_store(self) -> bool:
        """Whether the child keeps a file open whose space would be free otherwise."""
        if self._child is None or self._child.reading is None or self.is_over():
            return False
        return self._child.reading is not self._host.version

    def close(self) -> None:
        """Cancel the job if it still runs, and close the stream."""
        self.cancel()
        self.stream.close()

    def _run(self) -> Steps:
        with self._child_end:  # after this, the stream ends when the child does
            self._check()
            self._child = child = Child("etcdkit.storage.export", self._child_end.fileno())
        with closing(child):
            yield from self._open_store(child, self._on_decided)
            self._release_commits()
            child.send(self.is_native)
            self._size, self.is_native = yield from self._wait(child.poll)
            yield from self._wait(child.poll)
