"""Reads the few fields of X.509 certificates that we need (RFC 5280, section 4.1). It verifies nothing.

`ssl` gives few of them, and only of an accepted certificate; etcdctl works without the library `cryptography`.
"""

from __future__ import annotations

import base64
from collections import Counter
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple

from etcdkit.base.pem import read_blocks

# Object identifiers, as they are encoded: extended key usages (1.3.6.1.5.5.7.3.x), and extensions (2.5.29.x).
SERVER_AUTH: Final = b"\x2b\x06\x01\x05\x05\x07\x03\x01"
CLIENT_AUTH: Final = b"\x2b\x06\x01\x05\x05\x07\x03\x02"
_SUBJECT_KEY_ID, _KEY_USAGE, _NAMES, _NAME_CONSTRAINTS, _AUTHORITY_KEY_ID, _EXTENDED_KEY_USAGE = (
    bytes((0x55, 0x1D, number)) for number in (14, 15, 17, 30, 35, 37)
)
_ANY_USAGE: Final = _EXTENDED_KEY_USAGE + b"\x00"
_EXCLUDED_TAG, _DNS_TAG = 0xA1, 0x82
_VERSION_TAG, _EXTENSIONS_TAG, _UTC_TIME_TAG, _KEY_ID_TAG, _LONG_LENGTH = 0xA0, 0xA3, 0x17, 0x80, 0x80


class X509Fields(NamedTuple):
    der: bytes
    serial: int
    issuer: bytes
    subject: bytes
    expiry: int  # In Unix seconds.
    public_key: bytes
    key_id: bytes
    issuer_key_id: bytes
    usages: frozenset[bytes]  # The extended key usages.
    lacks_digital_signature: bool  # Its key usage does not include that.
    dns_names: frozenset[bytes]  # In lower case.
    excluded_names: frozenset[bytes]  # The DNS names that its name constraints exclude, in lower case.

    def allows(self, usage: bytes) -> bool:
        return not self.usages or usage in self.usages or _ANY_USAGE in self.usages

    def may_have_signed(self, other: X509Fields) -> bool:
        """A new CA often has the name of the old one. Then only the key ids, which are optional, tell them apart."""
        has_other_key = self.key_id and other.issuer_key_id and self.key_id != other.issuer_key_id
        return self.subject == other.issuer and not has_other_key


@lru_cache(maxsize=32)  # handshakes, and each scrape of the metrics, ask for the same few
def read_certificates(pem: bytes) -> tuple[X509Fields, ...]:
    """Return the certificates of a PEM file that can be read."""
    # As in Go, a block with header fields is no certificate.
    blocks = [block.splitlines() for block in read_blocks(pem) if block is not None and b":" not in block]
    found = [read_der(base64.b64decode(b"".join(lines[1:-1]))) for lines in blocks if b"CERTIFICATE-" in lines[0]]
    return tuple(each for each in found if each is not None)


def find_namesakes(pem: bytes) -> list[bytes]:
    """Return, in PEM and the last one first, each certificate whose subject another key of the file has, too."""
    found = read_certificates(pem)
    subjects = Counter(subject for subject, _ in {(each.subject, each.public_key) for each in found})
    form = b"-----BEGIN CERTIFICATE-----\n%b-----END CERTIFICATE-----\n"
    return [form % base64.encodebytes(each.der) for each in reversed(found) if subjects[each.subject] > 1]


def read_der(der: bytes) -> X509Fields | None:
    """Return None if this is no certificate."""
    try:
        fields = _split(_split(_inner(der))[0][1])
        has_version = fields[0][0] == _VERSION_TAG
        serial, algorithm, issuer, validity, subject, key = (content for _, content in fields[has_version:][:6])
        tag, end = _split(validity)[1]
        if tag == _UTC_TIME_TAG:
            end = (b"19" if end >= b"50" else b"20") + end
        parts = [_split(each) for _, each in _split(_inner(dict(fields).get(_EXTENSIONS_TAG)))]
        extensions = {each[0][1]: each[-1][1] for each in parts}
        excluded = _split(dict(_split(_inner(extensions.get(_NAME_CONSTRAINTS)))).get(_EXCLUDED_TAG, b""))
        return X509Fields(
            der=der,
            serial=int.from_bytes(serial, signed=True),
            issuer=issuer,
            subject=subject,
            expiry=int(datetime.fromisoformat((end[:8] + b"T" + end[8:]).decode()).timestamp()),
            public_key=key,
            key_id=_inner(extensions.get(_SUBJECT_KEY_ID)),
            issuer_key_id=dict(_split(_inner(extensions.get(_AUTHORITY_KEY_ID)))).get(_KEY_ID_TAG, b""),
            usages=frozenset(name for _, name in _split(_inner(extensions.get(_EXTENDED_KEY_USAGE)))),
            lacks_digital_signature=_KEY_USAGE in extensions and _inner(extensions[_KEY_USAGE])[1:] < b"\x80",
            dns_names=_dns_names(_inner(extensions.get(_NAMES))),
            excluded_names=_dns_names(b"".join(subtree for _, subtree in excluded)),
        )
    except (IndexError, ValueError):
        return None


def _dns_names(der: bytes) -> frozenset[bytes]:
    return frozenset(name.lower() for tag, name in _split(der) if tag == _DNS_TAG)


def _inner(der: bytes | None) -> bytes:
    """Return the content of the first value; nothing if there is none."""
    return _split(der)[0][1] if der else b""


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
