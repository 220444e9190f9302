"""Reads when X.509 certificates expire (RFC 5280, section 4.1).

`ssl` gives that only for a certificate that it has accepted, and etcdctl works without the library `cryptography`.
"""

from __future__ import annotations

import base64
from datetime import UTC, datetime
from functools import lru_cache
from math import inf
from typing import Final

from etcdkit.base.pem import read_blocks

# From here on, members and `etcdctl doctor` warn. The alert rule has the same value.
WARNING_SECONDS: Final = 30 * 24 * 3600

_VERSION_TAG: Final = 0xA0
_UTC_TIME_TAG: Final = 0x17
_LONG_LENGTH: Final = 0x80
# After the optional version: serial number, signature algorithm, issuer, validity.
_VALIDITY_POSITION: Final = 3


def find_expiry(der: bytes) -> int | None:
    """Return the end of a certificate's validity in Unix seconds; None if this is no certificate."""
    try:
        fields = _split(_split(_split(der)[0][1])[0][1])
        validity = fields[_VALIDITY_POSITION + (fields[0][0] == _VERSION_TAG)][1]
        tag, text = _split(validity)[1]
        if tag == _UTC_TIME_TAG:
            text = (b"19" if text >= b"50" else b"20") + text
        return int(datetime.strptime(text.decode(), "%Y%m%d%H%M%SZ").replace(tzinfo=UTC).timestamp())
    except (IndexError, ValueError):
        return None


@lru_cache(maxsize=8)  # each scrape of the metrics asks for the same few files
def find_first_expiry(pem: bytes, *, after: float = -inf) -> int | None:
    """Return the earliest end of the certificates in a PEM file that lies after a time; None if there is none."""
    # As in Go, a block with header fields is no certificate.
    blocks = [block.splitlines() for block in read_blocks(pem) if block is not None and b":" not in block]
    ends = [find_expiry(base64.b64decode(b"".join(lines[1:-1]))) for lines in blocks if b"CERTIFICATE-" in lines[0]]
    return min((end for end in ends if end is not None and end > after), default=None)


def format_expiry(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _split(der: bytes) -> list[tuple[int, bytes]]:
    """Return tag and content of each value. Raise IndexError."""
    values = []
    at = 0
    while at < len(der):
        tag, length, start = der[at], der[at + 1], at + 2
        if length & _LONG_LENGTH:
            start += length - _LONG_LENGTH
            length = int.from_bytes(der[at + 2 : start])
        at = start + length
        values.append((tag, der[start:at]))
    return values
