"""Divides a volume between the store and the WAL, so that a member never fills it by itself.

    | store | a second copy: a defragmentation, or the leader's snapshot | WAL | reserve: commits, a compaction |

The plan follows from the volume's size, not from its free space. So other programs that fill the disk lower no quota,
and cost no history.
"""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdkit.base.disk.space import RESERVE_BYTES, UNKNOWN_BYTES
from etcdkit.storage.wal import SEGMENT_BYTES

# The default of --max-wals, the segment that is being cut, and a preallocated one.
USUAL_WAL_BYTES: Final = 7 * SEGMENT_BYTES
# A short WAL keeps so many segments after a snapshot. Until the next snapshot is saved, it grows to the second number.
SHORT_WAL_KEPT_SEGMENTS: Final = 2
SHORT_WAL_SEGMENTS_MAX: Final = 6
# So a short WAL takes less than a fifth of its volume.
SEGMENTS_PER_VOLUME: Final = 32
# The reserve of a very small volume.
RESERVE_SHARE_MAX: Final = 1 / 8


@dataclass(frozen=True, slots=True, kw_only=True)
class Volumes:
    """The sizes of a member's volumes."""

    store_bytes: int = UNKNOWN_BYTES
    wal_bytes: int | None = None  # None: the WAL is on the store's volume


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumePlan:
    store_bytes_max: int = UNKNOWN_BYTES
    short_segment_bytes: int = 0  # 0: the usual WAL fits


def measure_volumes(store_folder: Path, wal_folder: Path) -> Volumes:
    """Raise OSError."""
    is_shared = store_folder.stat().st_dev == wal_folder.stat().st_dev
    return Volumes(store_bytes=_measure(store_folder), wal_bytes=None if is_shared else _measure(wal_folder))


def _measure(folder: Path) -> int:
    """Return the size without the blocks that only root may use. Some file systems of FUSE report none."""
    disk = os.statvfs(folder)
    return (disk.f_blocks - (disk.f_bfree - disk.f_bavail)) * disk.f_frsize or UNKNOWN_BYTES


def plan_volumes(volumes: Volumes, quota_bytes: int) -> VolumePlan:
    room_bytes = volumes.store_bytes - min(RESERVE_BYTES, int(RESERVE_SHARE_MAX * volumes.store_bytes))
    if volumes.wal_bytes is not None:
        is_short = volumes.wal_bytes < USUAL_WAL_BYTES + RESERVE_BYTES
        segment_bytes = _short_segment_bytes(volumes.wal_bytes) if is_short else 0
        return VolumePlan(store_bytes_max=room_bytes // 2, short_segment_bytes=segment_bytes)
    if room_bytes >= 2 * quota_bytes + USUAL_WAL_BYTES:
        return VolumePlan(store_bytes_max=(room_bytes - USUAL_WAL_BYTES) // 2)
    segment_bytes = _short_segment_bytes(volumes.store_bytes)
    store_bytes_max = (room_bytes - SHORT_WAL_SEGMENTS_MAX * segment_bytes) // 2
    return VolumePlan(store_bytes_max=store_bytes_max, short_segment_bytes=segment_bytes)


def _short_segment_bytes(volume_bytes: int) -> int:
    return min(SEGMENT_BYTES, volume_bytes // SEGMENTS_PER_VOLUME)
