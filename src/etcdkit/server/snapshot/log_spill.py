"""Moves applied entries from the log in memory to temporary files, from which Raft still sends them to followers.

    begin: entries -> disk thread writes pieces -> the storage swaps the entries for the pieces -> release: files close

Rules
  * One job runs at a time, on the thread that writes the WAL. So new entries cannot arrive faster than old ones leave.
  * Entries stay in memory until their piece is written.
  * The files leave room for a defragmentation.
  * A failure never stops the member. The entries stay in memory. Those that are on disk already stay there, unless
    a write has failed or the member may need their space. Then they count as compacted: the follower gets a snapshot.

A follower must catch up whenever its link is faster than the writes. Upstream keeps these entries in memory, without a
limit during a transfer. The WAL has them, too, but it has no index, and --max-wals removes them. The price: they are
written twice, and the event loop reads them. The files hold at most four times `dbSize`, plus the memory budget. Beyond
that, or if a file fails its checksum, the follower gets another snapshot.
"""

import logging
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache, partial
from pathlib import Path
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.pb.raft_values import Entry
from etcdkit.raft.errors import LogCompacted
from etcdkit.raft.sizes import payload_size
from etcdkit.raft.storage import MemoryStorage, SpilledPiece
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.storage.maintenance_rules import check_spare_room, check_spill_may_stay
from etcdkit.storage.spill_file import Extent, SpillFile

# The event loop reads and decodes a piece in about a millisecond.
PIECE_BYTES: Final = 512 << 10
PIECE_ENTRIES: Final = 1000
# Space is freed file by file. Each takes a descriptor, so files grow with their sum: 16 GB need 29 of them.
FILE_BYTES_MIN: Final = 16 << 20
FILE_GROWTH_DIVISOR: Final = 4
# A message ends inside a piece, and the next one begins there. Two followers may be behind.
CACHED_PIECES: Final = 2


class LogSpill:
    """The temporary files of one member."""

    def __init__(
        self, storage: MemoryStorage, disk: DiskJobs, get_folder: Callable[[], Path], log: logging.Logger
    ) -> None:
        self._storage = storage
        self._disk = disk
        self._get_folder = get_folder
        self._log = log
        self._files: list[SpillFile] = []  # Oldest first. It belongs to the disk thread while `is_busy`.
        self._read_cached = lru_cache(CACHED_PIECES)(SpillFile.read)
        self.is_busy = False
        self.has_failed = False  # to write. The owner resets it when the disk is worth another try.

    def begin(self, last_index: int, store_bytes: int, done: Callable[[list[Entry]], None]) -> None:
        """Move the entries up to `last_index`, which must be applied. `done` gets those that have left the memory."""
        assert not self.is_busy
        storage = self._storage
        entries = storage.entries(storage.spilled_index() + 1, last_index + 1)
        pieces: list[SpilledPiece] = []
        had_room = False

        def write() -> None:
            nonlocal had_room
            check_spare_room(self._get_folder(), store_bytes=store_bytes + payload_size(entries))
            had_room = True
            pieces.extend(map(self._write, _split(entries)))

        def finish(error: BaseException | None) -> None:
            self.is_busy = False
            if error is None:
                done(storage.spill(pieces))
            else:
                self._warn(error)
                self.has_failed = True
                # The free space does not show a quota, so `drop_if_disk_is_low` would not help after a failed write.
                must_drop = had_room and self._files and last_index >= storage.first_index()
                done(storage.compact(last_index) if must_drop else [])

        self.is_busy = True
        self._disk.submit(write, finish)

    def drop_if_disk_is_low(self, store_bytes: int, done: Callable[[list[Entry]], None]) -> None:
        """Call it in place of `begin` while `has_failed`. `done` is called only if the spilled entries are dropped."""
        storage = self._storage
        if self.is_busy or storage.spilled_index() < storage.first_index():
            return

        def finish(error: BaseException | None) -> None:
            self.is_busy = False
            if error is not None and storage.spilled_index() >= storage.first_index():
                self._warn(error)
                done(storage.compact(storage.spilled_index()))
            self.release()

        self.is_busy = True
        self._disk.submit(partial(check_spill_may_stay, self._get_folder(), store_bytes=store_bytes), finish)

    def release(self) -> None:
        """Close the oldest file if all its entries are compacted. Only one, because the WAL waits meanwhile."""
        if self.is_busy or not self._files or self._files[0].last_index >= self._storage.first_index():
            return

        def finish(error: BaseException | None) -> None:  # an error concerns data that nothing needs any more
            self.is_busy = False

        self.is_busy = True
        self._read_cached.cache_clear()
        self._disk.submit(self._files.pop(0).close, finish)

    def close(self) -> None:
        """Call it after the disk thread has ended."""
        while self._files:
            with suppress(OSError):
                self._files.pop().close()

    def _write(self, entries: list[Entry]) -> SpilledPiece:
        files = self._files
        older_bytes = sum(file.size_bytes for file in files[:-1])
        if not files or files[-1].size_bytes >= max(FILE_BYTES_MIN, older_bytes // FILE_GROWTH_DIVISOR):
            files.append(SpillFile(self._get_folder()))
        read = partial(self._read, files[-1], files[-1].write(entries))
        return SpilledPiece(entries[0].index, entries[-1].index, entries[0].term, read)

    def _read(self, file: SpillFile, extent: Extent) -> list[Entry]:
        try:
            return self._read_cached(file, extent)
        except OSError as error:
            self._warn(error)
            raise LogCompacted from error

    def _warn(self, error: BaseException) -> None:
        log_warn(self._log, "cannot keep Raft entries on disk; a follower may need another snapshot", error=str(error))


def _split(entries: list[Entry]) -> Iterator[list[Entry]]:
    """Yield pieces that each have one term."""
    piece: list[Entry] = []
    size = 0
    for entry in entries:
        if piece and (size >= PIECE_BYTES or len(piece) >= PIECE_ENTRIES or entry.term != piece[0].term):
            yield piece
            piece, size = [], 0
        piece.append(entry)
        size += len(entry.data)
    yield piece
