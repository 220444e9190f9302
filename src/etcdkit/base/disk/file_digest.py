"""The SHA-256 that follows the database in a snapshot file. The file's size shows whether it is there."""

import hashlib
import os
from pathlib import Path
from typing import Final

DIGEST_BYTES: Final = 32
_SECTOR_BYTES: Final = 512
# So much stays in the processor's cache until it is hashed.
_READ_BYTES: Final = 128 << 10
# A thread has to wait for the interpreter lock after each read.
_THREAD_READ_BYTES: Final = 4 << 20


def has_digest(path: Path | str) -> bool:
    return os.path.getsize(path) % _SECTOR_BYTES == DIGEST_BYTES


def read_digests(path: Path | str, read_bytes: int = _READ_BYTES) -> tuple[bytes, bytes]:
    """Return the last bytes of a file, and the SHA-256 of what is before them. Raise OSError."""
    with open(path, "rb") as file:
        digest = hashlib.sha256()
        left = os.fstat(file.fileno()).st_size - DIGEST_BYTES
        buffer = memoryview(bytearray(max(0, min(left, read_bytes))))
        while left > 0 and (size := file.readinto(buffer[:left])):
            digest.update(buffer[:size])
            left -= size
        return file.read(DIGEST_BYTES), digest.digest()


def matches_digest(path: Path | str) -> bool:
    """Members call this on a thread."""
    expected, found = read_digests(path, _THREAD_READ_BYTES)
    return expected == found
