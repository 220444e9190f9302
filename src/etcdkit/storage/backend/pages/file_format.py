"""LMDB's file formats. py-lmdb has an engine for each, and its default depends on its build and on the environment.

Each store that we make has format 1, of LMDB 0.9. The checks of pages and the rescue read only that one.
"""

import struct
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import TooNew
from etcdkit.storage.backend.pages.page_file import HEADER_BYTES, MAGIC, PAGE_SIZES
from etcdkit.storage.bolt.pages import MAGIC as BOLT_MAGIC

OWN_FORMAT: Final = 1
# The major version of LMDB that reads it: py-lmdb's `lib_version`.
OWN_ENGINE: Final = 0

# The magic number follows the head of a page, whose size differs between formats.
_HEAD_BYTES_MAX: Final = 64


def is_lmdb(path: Path) -> bool:
    """Return whether a file is a store, not a bbolt file. The first meta page that is left decides."""
    with suppress(OSError), path.open("rb") as file:  # the next open reports the error
        for offset in (0, *PAGE_SIZES):
            file.seek(offset)
            head = file.read(_HEAD_BYTES_MAX)
            if head.startswith(struct.pack("<I", BOLT_MAGIC), HEADER_BYTES):
                return False
            if struct.pack("<I", MAGIC) in head:
                return True
    return False


def check_format(path: Path) -> None:
    if (file_format := read_format(path)) != OWN_FORMAT:
        raise TooNew(f"{path} has LMDB's file format {file_format}, which this program does not read")


def read_format(path: Path) -> int:
    """Return the format of a data file. It is another than ours only if both meta pages say so: else that is damage."""
    try:
        with path.open("rb") as file:
            data = file.read(PAGE_SIZES[-1] + _HEAD_BYTES_MAX)
    except OSError:  # a new store; or the next open reports it
        return OWN_FORMAT
    at = data.find(struct.pack("<I", MAGIC), 0, _HEAD_BYTES_MAX)
    mark = data[at : at + 8]
    if at < 0 or not any(data.startswith(mark, size + at) for size in PAGE_SIZES):
        return OWN_FORMAT
    return int.from_bytes(mark[4:], "little")
