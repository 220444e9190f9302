"""The size of LMDB's map: the addresses that a store reserves. They cost no memory, but a process has only so many.

A kernel with 39 bits (Raspberry Pi) has 512 GiB of them, and `ulimit -v` may allow far less. So a map is sized from the
quota, made smaller if it does not fit, and made larger when the file comes near its end. The quota does not limit the
file: other members may have a larger one.
"""

import mmap
from typing import Final

# Twice the default quota.
MAP_BYTES: Final = 4 << 30
# The least room behind the file: several times what the write buffer can hold.
ROOM_BYTES_MIN: Final = 256 << 20
# A map must fit so many times: a defragmentation or a received snapshot has its own, and the heap needs addresses too.
SHARES: Final = 3
_UNIT_BYTES: Final = 1 << 20  # a multiple of every page size

NO_ADDRESSES_HINT: Final = (
    "the files are not at fault: the process has too little address space for the store; "
    "raise `ulimit -v` (LimitAS in systemd), then start again"
)


def choose_map_bytes(file_bytes: int, wanted_bytes: int) -> int:
    """Return the size of a map with room for the file to double: `wanted_bytes` or more, if the addresses suffice."""
    least = file_bytes + ROOM_BYTES_MIN
    size = max(wanted_bytes, 2 * least)
    while size > least and not fits(SHARES * size):
        size = max(size // 2, least)
    return -(-size // _UNIT_BYTES) * _UNIT_BYTES


def is_nearly_full(file_bytes: int, map_bytes: int) -> bool:
    """Return whether the map should grow. One commit can copy a large part of the file's pages."""
    return file_bytes + file_bytes // 2 + ROOM_BYTES_MIN > map_bytes


def has_room(file_bytes: int, map_bytes: int) -> bool:
    """Return whether the map takes the next commits. A map that was made smaller has only ROOM_BYTES_MIN at first."""
    return file_bytes + ROOM_BYTES_MIN // 2 <= map_bytes


def fits(size: int) -> bool:
    """Return whether this process could map `size` more bytes."""
    try:
        mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, prot=0).close()
    except OSError, OverflowError:
        return False
    return True
