"""Names of segments: `%016x-%016x.wal`, a sequence number and the first log index that the segment may hold.

    0000000000000000-0000000000000000.wal
    0000000000000001-00000000000186a1.wal      sequence 1; the last index was 0x186a0 when it was created

Sequence numbers have no gaps. Indexes mostly grow, but if a new leader has just replaced the tail of the log, the next
segment may have a smaller index than the one before. Files with other names (`0.tmp`, `*.wal.broken`) are not segments.

Upstream: server/wal/util.go.
"""

import os
import re
from typing import NamedTuple

from etcdkit.base.invariant import LogRefused, StorageError

_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.wal")


class SegmentName(NamedTuple):
    """Sequence number of a segment, and the first log index that it may hold. Sorts by age."""

    sequence: int
    first_index: int

    def file_name(self) -> str:
        return f"{self.sequence:016x}-{self.first_index:016x}.wal"


def parse_segment_name(file_name: str) -> SegmentName | None:
    match = _NAME.fullmatch(file_name)
    return SegmentName(int(match[1], 16), int(match[2], 16)) if match else None


def list_segments(directory: str) -> list[SegmentName]:
    """Return the segments of `directory`, oldest first; none if the directory does not exist."""
    try:
        file_names = os.listdir(directory)
    except FileNotFoundError:
        return []
    except OSError as error:
        raise StorageError(f"wal: cannot list {directory}: {error}") from error
    return sorted(name for name in map(parse_segment_name, file_names) if name is not None)


def select_segments(directory: str, names: list[SegmentName], index: int) -> list[SegmentName]:
    """Return the segments that hold everything after `index`: from the last one that begins at or below it.

    The log ended before `index` when that segment was created, so everything after `index` was written later.
    """
    chosen = [position for position, name in enumerate(names) if name.first_index <= index]
    if not chosen:
        raise LogRefused(f"wal: file not found: no segment of {directory} reaches back to index {index}")
    selected = names[chosen[-1] :]
    check_sequence(directory, selected)
    return selected


def check_sequence(directory: str, names: list[SegmentName]) -> None:
    """Raise LogRefused if a segment is missing."""
    for earlier, later in zip(names, names[1:], strict=False):
        if later.sequence != earlier.sequence + 1:
            raise LogRefused(
                f"wal: file not found: {directory} has nothing between {earlier.file_name()} and {later.file_name()}"
            )
