"""Tunes glibc's memory allocator, so that freed memory is used again and not returned to the kernel all the time.

By default freed memory above 128 KiB returns to the kernel at once, and each large response pays for new pages: a tenth
of the time of a range of 1,000 keys.

The settings apply to the whole process, so the command makes them, not the library, which other programs may embed.
"""

import ctypes
import os
from typing import Final

# Constants of malloc.h.
M_TRIM_THRESHOLD: Final = -1
M_MMAP_THRESHOLD: Final = -3
# Unused memory that may stay at the top of the heap; and the size from which a block gets pages of its own.
TRIM_BYTES: Final = 16 * 1024 * 1024
MMAP_BYTES: Final = 4 * 1024 * 1024


def keep_freed_memory() -> None:
    """Set both thresholds, unless the C library is not glibc, or the user has tuned its allocator."""
    libc = ctypes.CDLL(None)
    if hasattr(libc, "malloc_trim") and "glibc.malloc." not in os.environ.get("GLIBC_TUNABLES", ""):
        libc.mallopt(M_TRIM_THRESHOLD, TRIM_BYTES)
        libc.mallopt(M_MMAP_THRESHOLD, MMAP_BYTES)
