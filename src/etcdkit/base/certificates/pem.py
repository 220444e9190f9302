"""Reads PEM as people save it, and writes it again in the strict form that OpenSSL needs.

    load_pem_private_key(normalize_pem(content), None)
    with read_pem(path).in_memory() as name:
        context.load_verify_locations(name)

As in Go, text around the blocks, empty lines and spaces are ignored, lines have any length, and a block that is cut or
is no base64 is skipped. Beyond Go: byte order marks of UTF-8, any line ends, and indented blocks.
"""

import base64
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final, NamedTuple

from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.host import system

# A bundle of all public CAs has about 0.3 MB.
PEM_BYTES_MAX: Final = 16 * 1024 * 1024
_BOUNDARY: Final = re.compile(r"-----(BEGIN|END) ([A-Z0-9 .]{1,64})-----")
_LINE_CHARACTERS: Final = 64


def check_encoding(content: bytes, path: str) -> None:
    """Raise NotUtf8Error if a block is in UTF-16 or UTF-32. It would pass as text around the blocks, and be lost."""
    if content.replace(b"\0", b"").count(b"-----BEGIN") > content.count(b"-----BEGIN"):
        raise NotUtf8Error(path)


def normalize_pem(content: bytes) -> bytes:
    """Return the intact blocks of a PEM file in the strict form; empty if it has none."""
    return b"".join(block for block in read_blocks(content) if block is not None)


def read_blocks(content: bytes) -> list[bytes | None]:
    """Return each block of a PEM file in the strict form; None for a damaged one."""
    text = content.decode("utf-8-sig", errors="replace")  # the text around the blocks may have any bytes
    blocks: list[bytes | None] = []
    begin: re.Match[str] | None = None
    for boundary in _BOUNDARY.finditer(text):
        if boundary[1] == "BEGIN":
            # A block whose first line is commented out is not wanted: this is how a CA is taken out of a file.
            begin = boundary if _begins_line(text, boundary.start()) else None
            if begin is not None:
                blocks.append(None)
            continue
        if begin is not None and begin[2] == boundary[2]:
            blocks[-1] = _format_block(begin[2], text[begin.end() : boundary.start()])
        begin = None
    return blocks


def _begins_line(text: str, position: int) -> bool:
    """Return whether only indentation is before `position`, or the byte order mark of a file that was appended."""
    while position and text[position - 1] in " \t\xa0\ufeff":
        position -= 1
    return not position or text[position - 1] in "\r\n"


def _format_block(label: str, body: str) -> bytes | None:
    lines = [line.strip() for line in body.splitlines()]
    # Header fields say that a key is encrypted.
    headers = [line for line in lines if ":" in line]
    digits = "".join(word for line in lines if ":" not in line for word in line.split())
    try:
        if not base64.b64decode(digits, validate=True):
            return None
    except ValueError:
        return None
    wrapped = [digits[start : start + _LINE_CHARACTERS] for start in range(0, len(digits), _LINE_CHARACTERS)]
    head = [*headers, ""] if headers else []
    return "\n".join([f"-----BEGIN {label}-----", *head, *wrapped, f"-----END {label}-----", ""]).encode()


class PemFile(NamedTuple):
    path: str
    content: bytes  # In the strict form; empty if the file has no PEM.

    def __repr__(self) -> str:
        return f"PemFile({self.path!r})"  # the content may be a key

    @contextmanager
    def in_memory(self) -> Iterator[str]:
        """Give the path of a file in memory: `ssl` loads keys only from paths, and a key must not be copied to a disk.

        On a system that has no such files, give the path that the content is from.
        """
        with ExitStack() as stack:
            try:
                file = stack.enter_context(system.open_in_memory("pem"))
                file.write(self.content)
                file.flush()
                path = f"/proc/self/fd/{file.fileno()}"
                os.stat(path)
            except OSError:
                path = self.path
            yield path


def read_pem(path: str) -> PemFile:
    """Raise OSError."""
    with open(path, "rb") as file:
        content = file.read(PEM_BYTES_MAX)
    check_encoding(content, path)
    return PemFile(path, normalize_pem(content))
