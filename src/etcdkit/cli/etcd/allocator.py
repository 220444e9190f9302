"""Tunes glibc's memory allocator, so that freed memory is used again and not returned to the kernel all the time.

By default freed memory above 128 KiB returns to the kernel at once, and each large response pays for new pages: a tenth
of the time of a range of 1,000 keys. And protobuf calls `malloc_trim` after every 10,000 messages, which visits each
free block of the heap: up to 60 ms after a large load (docs/design.md).

The settings apply to the whole process, so the command makes them, not the library, which other programs may embed.
"""

from __future__ import annotations

import ctypes
import importlib
from pathlib import Path
from typing import Final

# Constants of malloc.h.
M_TRIM_THRESHOLD: Final = -1
M_MMAP_THRESHOLD: Final = -3
# Unused memory that may stay at the top of the heap; and the size from which a block gets pages of its own.
TRIM_BYTES: Final = 16 * 1024 * 1024
MMAP_BYTES: Final = 4 * 1024 * 1024
PROTOBUF_EXTENSION: Final = "google._upb._message"


def keep_freed_memory() -> None:
    """Set both thresholds, and end protobuf's trimming; do nothing if the C library is not glibc."""
    libc = ctypes.CDLL(None)
    if not hasattr(libc, "malloc_trim"):
        return
    libc.mallopt(M_TRIM_THRESHOLD, TRIM_BYTES)
    libc.mallopt(M_MMAP_THRESHOLD, MMAP_BYTES)
    # Protobuf has no setting for it. It calls through a table of addresses that the linker has filled, so that entry is
    # changed: `malloc_trim(0)` becomes `abs(0)`. If a version of protobuf has no such entry, nothing changes.
    trim, nothing = (ctypes.cast(function, ctypes.c_void_p).value for function in (libc.malloc_trim, libc.abs))
    for words in _find_writable_words(PROTOBUF_EXTENSION):
        for at, word in enumerate(words):
            if word == trim:
                words[at] = nothing


def _find_writable_words(extension: str) -> list[ctypes.Array[ctypes.c_void_p]]:
    """Return the writable memory of an extension module; none if the module or /proc is missing."""
    try:
        file = Path(importlib.import_module(extension).__file__ or "").resolve()
        mappings = Path("/proc/self/maps").read_bytes().splitlines()
    except (ImportError, OSError):
        return []
    found = []
    for mapping in mappings:
        addresses, permissions, _ = mapping.split(maxsplit=2)
        if permissions == b"rw-p" and mapping.endswith(b" " + bytes(file)):
            start, end = (int(address, 16) for address in addresses.split(b"-"))
            found.append((ctypes.c_void_p * ((end - start) // ctypes.sizeof(ctypes.c_void_p))).from_address(start))
    return found
