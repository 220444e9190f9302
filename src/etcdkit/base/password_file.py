"""Reads a password from a file. The chart's scripts use this, too, so a file has the same meaning everywhere."""

import codecs
from pathlib import Path
from typing import Final

from etcdkit.base.disk.files import NotUtf8Error

# Far more than a password. The path may lead to a device without an end.
FILE_BYTES_MAX: Final = 4096


def read_password(path: str) -> bytes:
    """Return the first line of a file, without what editors add. Spaces are part of the password. Raise OSError."""
    with Path(path).open("rb") as file:
        content = file.read(FILE_BYTES_MAX)
    # A password may be any bytes except zero. UTF-16 has no zero if the text has no Latin letter.
    if b"\0" in content or content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise NotUtf8Error(path)
    return content.removeprefix(codecs.BOM_UTF8).partition(b"\n")[0].rstrip(b"\r")
