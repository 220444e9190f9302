"""Converts the first line of an HTTP/1.1 request from what Go's server accepts to what httptools accepts.

    PUT /v2/keys/é#1 HTTP/1.1 LF   ->   PUT /v2/keys/%C3%A9%231 HTTP/1.1 CR LF

curl and Node's clients send bytes outside ASCII unescaped. A `#` does not begin a fragment: clients never send those.
"""

import re
from typing import Final

_UNESCAPED: Final = re.compile(rb"[#\x80-\xff]")
_BAD_ESCAPE: Final = re.compile(rb"%(?![0-9A-Fa-f]{2})")


def mend_first_line(piece: bytes) -> bytes:
    """Return `piece`, the beginning of a request, with its first line as httptools needs it."""
    line, end, rest = piece.partition(b"\n")
    if not line.isascii() or b"#" in line:
        line = _UNESCAPED.sub(lambda found: b"%%%02X" % ord(found[0]), line)
    if end and line and not line.endswith(b"\r"):
        line += b"\r"
    return line + end + rest


def is_escaped_well(target: bytes) -> bool:
    """Return whether each `%` in the path begins an escape. A query may contain others: its reader checks them."""
    return b"%" not in target or _BAD_ESCAPE.search(target.partition(b"?")[0]) is None
