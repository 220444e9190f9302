"""A WAL segment on a virtual disk, and which parts of it a power cut may lose.

    write       changes 512-byte sectors; their old versions are kept
    sync        makes the newest version of each sector durable; the old ones are deleted
    power cut   sets each unsynced sector to any of its versions; a file that grew may get an old size.
                Or it keeps the records up to any one: with other sizes of entries, a sector would end there

A disk writes a sector completely or not at all, and unsynced ones in any order: the last may survive and the first be
lost.
"""

import random

from etcdkit.storage.wal.names import SegmentName
from etcdkit.storage.wal.record import FRAME_HEAD_BYTES, LENGTH_MASK
from etcdkit.storage.wal.segment import SECTOR_BYTES


class SegmentFile:
    """See the top of the file. A new file is preallocated: `size_bytes` of zeros."""

    def __init__(self, name: SegmentName, size_bytes: int) -> None:
        self.name = name
        self.data = bytearray(size_bytes)
        self._versions: dict[int, list[bytes]] = {}  # sector -> its old versions since the last sync, oldest first
        self._sizes: list[int] = []  # old sizes of the file since the last sync, if it grew
        self._unsynced = range(0)  # the bytes that were written since the last sync
        self.last_write_start = 0  # of the bytes whose sync has ended the last write

    @property
    def synced_end(self) -> int:
        """Where the unsynced bytes begin, if there are any."""
        return self._unsynced.start

    @property
    def is_tearable(self) -> bool:
        """Whether a power cut can leave a part of a record."""
        return len(self._versions) > 1

    @property
    def is_synced(self) -> bool:
        return not self._versions

    def write(self, offset: int, data: bytes) -> None:
        end = offset + len(data)
        if end > len(self.data):
            self._sizes.append(len(self.data))
            self.data += bytes(end - len(self.data))
        for sector in range(offset // SECTOR_BYTES, -(-end // SECTOR_BYTES)):
            self._versions.setdefault(sector, []).append(self._read(sector))
        self.data[offset:end] = data
        self._unsynced = range(self._unsynced.start if self._unsynced else offset, end)

    def end_write(self) -> None:
        """Sync the last record of a write. After any other sync, as at a restart, the same write continues."""
        self.last_write_start = self._unsynced.start or self.last_write_start
        self.sync()

    def sync(self) -> None:
        self._versions.clear()
        self._sizes.clear()
        self._unsynced = range(0)

    def truncate(self, end: int) -> None:
        """Cut the file at `end`, durably."""
        del self.data[end:]
        self.sync()

    def lose_power(self, rng: random.Random) -> int:
        """Set some sectors, and perhaps the file's size, back to old versions; return how many sectors changed."""
        lost = 0
        kept_share = rng.choice((0.0, 0.5, 0.9))
        for sector, versions in sorted(self._versions.items()):
            if rng.random() < kept_share:
                continue
            now = self._read(sector)
            version = rng.choice(versions).ljust(len(now), b"\0")  # the file may have ended inside the sector
            if version != now:
                self.data[sector * SECTOR_BYTES : sector * SECTOR_BYTES + len(now)] = version
                lost += 1
        if self._sizes and rng.random() < 0.5:
            del self.data[rng.choice(self._sizes) :]
        self.sync()
        return lost

    def cut_between_records(self, rng: random.Random) -> int:
        """Lose the unsynced records from any one on, most often only the last; return how many sectors changed."""
        starts, position, end = [], self._unsynced.start, self._unsynced.stop
        while position < end:
            starts.append(position)
            length = int.from_bytes(self.data[position : position + FRAME_HEAD_BYTES], "little") & LENGTH_MASK
            position += FRAME_HEAD_BYTES + -(-length // 8) * 8
        self.sync()
        if not starts:
            return 0
        cut = rng.choice((starts[-1], rng.choice(starts)))
        self.data[cut:end] = bytes(end - cut)
        return (end - 1) // SECTOR_BYTES - cut // SECTOR_BYTES + 1

    def _read(self, sector: int) -> bytes:
        return bytes(self.data[sector * SECTOR_BYTES : (sector + 1) * SECTOR_BYTES])
