"""Snapshot of the store, written by a child process to a stream: as a bbolt file, or in the store's own format.

    start the child -> commit, child opens the store (commits are held) -> writing (commits continue)

When `index` is set, the content of the file is decided: exactly the effects up to that entry. `on_decided` is called at
that moment, so that the caller can copy the v2 store and the configuration of the same index.

The child is storage.export. Its spool file belongs to the job, which can free it in steps also if the child is killed.
"""

import os
import socket
import tempfile
from collections.abc import Callable
from contextlib import closing, suppress
from typing import IO, Final

from etcdkit.base.host import socket_options
from etcdkit.base.invariant import InvariantError
from etcdkit.storage.backend.jobs.child import Child
from etcdkit.storage.backend.jobs.child_job import ChildJob, Steps
from etcdkit.storage.backend.jobs.runner import Host, JobError
from etcdkit.storage.backend.worker import Worker
from etcdkit.storage.files import free_in_steps

# The child may be so far ahead of the reader.
STREAM_BUFFER_BYTES: Final = 1 << 20


class ExportJob(ChildJob):
    """One export. Backend.start_export creates it, Backend.poll advances it."""

    def __init__(self, host: Host, on_decided: Callable[[], None] | None = None, is_native: bool = False) -> None:
        """`stream` gives the file and then its SHA-256. The owner must call `close`. Raise OSError."""
        super().__init__(host, "export")
        self.stream, self._child_end = socket.socketpair()
        self.stream.setblocking(False)
        socket_options.tune_socket(self._child_end, socket.SOL_SOCKET, socket.SO_SNDBUF, STREAM_BUFFER_BYTES)
        self._on_decided = on_decided
        self.is_native = is_native  # A wish, until `size` is known.
        self._size: int | None = None
        self._folder = host.version.path.parent
        self._spool: IO[bytes] | None = None
        self._is_ending = False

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
    def holds_space(self) -> bool:
        """Whether the job has yet to free its spool file, or its child keeps a replaced store open."""
        if self._child is None or self.is_over():
            return False
        return self._is_ending or self._child.reading not in (None, self._host.version)

    def close(self) -> None:
        """Close the stream, and cancel the job if it still runs. Later polls of the backend clean up."""
        self._is_cancelled = True
        if not self.is_over():
            self.step(0.0)
        self.stream.close()

    def _run(self) -> Steps:
        with closing(self._child_end):
            self._check()
            self._thread = Worker()
            try:
                try:
                    yield from self._export()
                except (JobError, OSError) as error:
                    self._fail(error)  # the reader need not wait for the clean-up
                self._is_ending = True
                yield from self._on_thread(self._clean_up)
            finally:
                self._thread.close()
                self._clean_up()  # has nothing left to do, unless the backend fails

    def _export(self) -> Steps:
        with suppress(OSError):  # a backup must work on a full disk, too
            self._spool = tempfile.TemporaryFile(dir=self._folder)
        spools = [] if self._spool is None else [self._spool.fileno()]
        with self._child_end:  # after this, the stream ends when the child does
            self._child = child = Child("etcdkit.storage.export", self._child_end.fileno(), *spools)
        yield from self._open_store(child, self._on_decided)
        self._release_commits()
        child.send([self.is_native, *spools])
        self._size, self.is_native = yield from self._wait(child.poll)
        yield from self._wait(child.poll)

    def _clean_up(self) -> None:
        """It takes seconds if the store is large: the child unmaps it, and the spool file may have its size."""
        if self._child is not None:
            self._child.close()
        spool, self._spool = self._spool, None
        if spool is not None:
            with suppress(OSError), spool:
                free_in_steps(spool.fileno(), os.fspath(self._folder))
