"""The file of a database snapshot that is being received from a peer.

    member/snap/tmp<number>         while it is written; after a crash the next start removes it
    member/snap/%016x.snap.db       complete and synced; the number is the snapshot's index

Rules
  * Received bytes wait in memory up to a limit. Then the connection is not read until a thread has written them.
  * A snapshot is refused if the disk has no room for the file and, for bbolt, for the store that is built from it.
    Upstream does not announce the size: then only the room for the file is checked here.
  * A file that does not match its SHA-256 is refused. A bbolt file keeps the digest, for the installation. A native
    file has checksums of its own, and becomes the store.

Upstream: snap.Snapshotter.SaveDBFrom.
"""

import asyncio
import contextlib
import errno
import hashlib
import os
import random
import threading
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.disk.file_digest import DIGEST_BYTES
from etcdkit.base.disk.files import sync_directory
from etcdkit.base.host import system
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.storage.files import FREED_BYTES_MAX, free_in_steps, start_writing
from etcdkit.storage.maintenance_rules import check_copy

# Received bytes that may wait. They are joined for one write, and from 4 MiB on, each join would need fresh pages.
WAITING_BYTES_MAX: Final = 2 << 20
_NAMES_TRIED_MAX: Final = 100


class SnapshotFile:
    """Give it bytes with `feed`, then call `end` or `discard`. `on_room` is called when it takes bytes again."""

    def __init__(
        self,
        directory: str,
        index: int,
        *,
        rng: random.Random,
        on_room: Callable[[], None],
        has_digest: bool = False,
        is_native: bool = False,
    ) -> None:
        self._is_native = is_native
        self._sha256 = hashlib.sha256()
        self._tail = b""  # the last bytes so far, which are not hashed: at the end, they are the digest
        self._has_digest = has_digest
        self._directory = directory
        self._final_path = os.path.join(directory, f"{index:016x}.snap.db")
        self._rng = rng
        self._on_room = on_room
        self._path = ""
        self._fd = -1
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._wake = asyncio.Event()
        self._is_whole = False
        self.size_bytes = 0

    @property
    def is_full(self) -> bool:
        return self._waiting_bytes > WAITING_BYTES_MAX

    def feed(self, data: bytes) -> None:
        """Queue bytes. The caller must stop reading while `is_full`."""
        self._waiting.append(data)
        self._waiting_bytes += len(data)
        self._wake.set()

    def end(self) -> None:
        """All bytes have been fed."""
        self._is_whole = True
        self._wake.set()

    async def wait_saved(self, expected_bytes: int) -> str:
        """Write all bytes that are fed until `end`, sync the file, return its path. Raise OSError; then `discard`.

        `expected_bytes` is its expected size, 0 if unknown.
        """
        await run_on_thread(lambda: self._open(expected_bytes))
        while True:
            if not self._waiting and not self._is_whole:
                self._wake.clear()
                await self._wake.wait()
            pieces, self._waiting = self._waiting, []
            if pieces:
                await run_on_thread(partial(self._write, pieces))
                # Subtracted only after the write: until then the bytes are still in memory.
                was_full = self.is_full
                self._waiting_bytes -= sum(map(len, pieces))
                if was_full and not self.is_full:
                    self._on_room()
            else:
                await run_on_thread(self._finish)
                return self._final_path

    def keep(self) -> None:
        """The saved file has another owner now."""
        self._path = ""

    def discard(self) -> None:
        """Remove the file, unless it is kept: it would take the room of the next snapshot."""
        descriptor, self._fd = self._fd, -1
        try:
            if self._path:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(self._path)
                self._path = ""
        finally:
            if descriptor >= 0:
                self._close_removed(descriptor)

    def _close_removed(self, descriptor: int) -> None:
        """To free gigabytes takes seconds, so a thread does it if it can."""
        if self.size_bytes > FREED_BYTES_MAX:
            with contextlib.suppress(RuntimeError):
                threading.Thread(target=self._free, args=[descriptor], name="etcdkit-removal", daemon=True).start()
                return
        os.close(descriptor)

    # ---- these run on a thread

    def _free(self, descriptor: int) -> None:
        with contextlib.suppress(OSError):  # closing frees the rest
            free_in_steps(descriptor, self._directory)
        os.close(descriptor)

    def _open(self, expected_bytes: int) -> None:
        copies = 1 if self._is_native else 2
        check_copy(self._directory, store_bytes=expected_bytes, missing_bytes=copies * expected_bytes)
        for _ in range(_NAMES_TRIED_MAX):
            path = os.path.join(self._directory, f"tmp{self._rng.randrange(1 << 32)}")
            try:
                self._fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            except FileExistsError:
                continue
            self._path = path
            return
        raise FileExistsError(errno.EEXIST, "no free name for a received snapshot", self._directory)

    def _write(self, pieces: list[bytes]) -> None:
        unhashed = memoryview(b"".join([self._tail, *pieces]))
        data = unhashed[len(self._tail) :]
        check_copy(self._directory, store_bytes=self.size_bytes + len(data), missing_bytes=len(data))
        view = data
        while view:
            view = view[os.write(self._fd, view) :]
        start_writing(self._fd, self.size_bytes, len(data))
        self.size_bytes += len(data)
        if self._has_digest:
            self._sha256.update(unhashed[:-DIGEST_BYTES])
            self._tail = bytes(unhashed[-DIGEST_BYTES:])

    def _finish(self) -> None:
        if self._has_digest:
            if self._tail != self._sha256.digest():
                raise OSError("the received database does not match its SHA-256")
            if self._is_native:
                os.ftruncate(self._fd, self.size_bytes - DIGEST_BYTES)
        system.fsync(self._fd)
        os.close(self._fd)
        self._fd = -1
        is_copy = os.path.exists(self._final_path)  # of a file that raft may still need
        os.rename(self._path, self._final_path)
        self._path = "" if is_copy else self._final_path
        sync_directory(self._directory)
