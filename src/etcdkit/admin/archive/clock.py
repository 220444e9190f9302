"""Finds the archives whose names do not tell when they were saved.

Names never go back. If the clock is behind the newest name, the next name is one millisecond after it, which is less
than a backup takes. Either clock may have been the wrong one, so both archives are misdated. The names alone show this,
also in a copy of the folder, and after their time has come.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from etcdkit.admin.archive.folder import CLOCK_TOLERANCE_MS, Archive
from etcdkit.admin.archive.history import NotArchived, Record
from etcdkit.admin.archive.timeline import format_time

# An archiver makes a thousand archives in a week.
LISTED_MAX: Final = 30


def list_misdated(archives: Sequence[Archive], now_ms: int) -> list[Archive]:
    """Return the misdated ones among all archives of a folder, the oldest first."""
    crowded = {archive for pair in pairwise(archives) if pair[1].time_ms - pair[0].time_ms == 1 for archive in pair}
    return [archive for archive in archives if archive in crowded or archive.time_ms > now_ms + CLOCK_TOLERANCE_MS]


def check_is_dated(records: Sequence[Record], chosen: Record, time_ms: int, misdated: Sequence[Archive]) -> None:
    """Raise NotArchived if a misdated archive of the history may be the last one before a time."""
    if any(record.is_read for record in records):
        return  # The archiver's reads decide, and `check_is_covered` has checked them.
    following_ms = min(record.time_ms for record in records if record.time_ms >= time_ms)
    for archive in misdated:
        # After several backups with a clock that was ahead, only the file's time may show where the archive belongs.
        may_be_before = archive.time_ms < following_ms or chosen.time_ms < _file_time_ms(archive) < following_ms
        if may_be_before and archive.revision > chosen.revision:
            raise NotArchived(f"{format_time(time_ms)} can mean revision {chosen.revision}, or a later one")


def describe_misdated(misdated: Sequence[Archive], time_ms: int) -> str:
    """Return the archives that may be nearest to a time, for an error. Raise OSError."""
    nearest = set(sorted(misdated, key=lambda archive: abs(_file_time_ms(archive) - time_ms))[:LISTED_MAX])
    lines = [f"A wrong clock has named {len(misdated)} of the archives. Choose with --revision:"]
    lines += [
        f"  {archive.path.name}: revision {archive.revision}, file modified {format_time(_file_time_ms(archive))}"
        for archive in misdated
        if archive in nearest
    ]
    return "\n".join(lines)


def _file_time_ms(archive: Archive) -> int:
    return archive.path.stat().st_mtime_ns // 1_000_000
