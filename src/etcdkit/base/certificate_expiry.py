"""Reads when X.509 certificates expire (RFC 5280, section 4.1).

`ssl` gives that only for a certificate that it has accepted, and etcdctl works without the library `cryptography`.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from math import inf
from typing import Final, NamedTuple

from etcdkit.base.pem import read_blocks

# From here on, members and `etcdctl doctor` warn. The alert rule has the same value.
WARNING_SECONDS: Final = 30 * 24 * 3600

_VERSION_TAG: Final = 0xA0
_UTC_TIME_TAG: Final = 0x17
_LONG_LENGTH: Final = 0x80
# After the optional version: serial number, signature algorithm, issuer, validity, subject.
_ISSUER_POSITION: Final = 2
_EXTENSIONS_TAG: Final = 0xA3
_KEY_ID_TAG: Final = 0x80
_SUBJECT_KEY_ID: Final = b"\x55\x1d\x0e"  # 2.5.29.14
_AUTHORITY_KEY_ID: Final = b"\x55\x1d\x23"  # 2.5.29.35


class _Certificate(NamedTuple):
    issuer: bytes
    expiry: int
    subject: bytes
    key_id: bytes
    issuer_key_id: bytes

    def may_have_signed(self, other: _Certificate) -> bool:
        """A new CA often has the name of the old one. Then only the key ids, which are optional, tell them apart."""
        has_other_key = self.key_id and other.issuer_key_id and self.key_id != other.issuer_key_id
        return self.subject == other.issuer and not has_other_key


def find_expiry(der: bytes) -> int | None:
    """Return the end of a certificate's validity in Unix seconds; None if this is no certificate."""
    certificate = _read(der)
    return None if certificate is None else certificate.expiry


def find_first_expiry(pem: bytes, *, after: float = -inf) -> int | None:
    """Return the earliest end of the certificates in a PEM file that lies after a time; None if there is none."""
    return min((each.expiry for each in _read_all(pem) if each.expiry > after), default=None)


def find_bundle_expiry(bundle: bytes, own: Sequence[bytes], *, now: float) -> int | None:
    """Return the earliest end of the CAs in a PEM file, without expired ones that nothing is known to need.

    An expired CA is needed if it has signed a certificate in the PEM files `own` or a valid CA of the bundle, and no
    valid CA can take its place. If all have expired, the last one counts.
    """
    authorities = _read_all(bundle)
    valid = [each for each in authorities if each.expiry > now]
    if not valid:
        return max((each.expiry for each in authorities), default=None)
    signed = [*valid, *(each for pem in own for each in _read_all(pem))]

    def is_needed(expired: _Certificate) -> bool:
        below = filter(expired.may_have_signed, signed)
        return any(not any(ca.may_have_signed(each) for ca in valid) for each in below)

    return min(each.expiry for each in authorities if each.expiry > now or is_needed(each))


@lru_cache(maxsize=8)  # each scrape of the metrics asks for the same few files
def _read_all(pem: bytes) -> tuple[_Certificate, ...]:
    # As in Go, a block with header fields is no certificate.
    blocks = [block.splitlines() for block in read_blocks(pem) if block is not None and b":" not in block]
    found = [_read(base64.b64decode(b"".join(lines[1:-1]))) for lines in blocks if b"CERTIFICATE-" in lines[0]]
    return tuple(each for each in found if each is not None)


def _read(der: bytes) -> _Certificate | None:
    try:
        fields = _split(_split(_split(der)[0][1])[0][1])
        start = _ISSUER_POSITION + (fields[0][0] == _VERSION_TAG)
        issuer, validity, subject = (content for _, content in fields[start : start + 3])
        tag, text = _split(validity)[1]
        if tag == _UTC_TIME_TAG:
            text = (b"19" if text >= b"50" else b"20") + text
        expiry = datetime.strptime(text.decode(), "%Y%m%d%H%M%SZ").replace(tzinfo=UTC)
    except (IndexError, ValueError):
        return None
    return _Certificate(issuer, int(expiry.timestamp()), subject, *_read_key_ids(dict(fields)))


def _read_key_ids(fields: dict[int, bytes]) -> tuple[bytes, bytes]:
    """Return the ids of a certificate's own key and of its issuer's; empty ones if it has none."""
    own = issuer = b""
    with suppress(IndexError):
        for _, extension in _split(_split(fields.get(_EXTENSIONS_TAG, b""))[0][1]):
            parts = _split(extension)
            name, value = parts[0][1], parts[-1][1]
            if name == _SUBJECT_KEY_ID:
                own = _split(value)[0][1]
            elif name == _AUTHORITY_KEY_ID:
                issuer = dict(_split(_split(value)[0][1])).get(_KEY_ID_TAG, b"")
    return own, issuer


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
