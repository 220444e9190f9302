"""Reads the few fields of X.509 certificates that we need (RFC 5280, section 4.1). It verifies nothing.

`ssl` gives few of them, and only of an accepted certificate; etcdctl works without the library `cryptography`.
The fields decide about access, so what OpenSSL could read differently (BER, a repeated extension) is refused.
"""

import base64
from collections import Counter
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from etcdkit.base.certificates import asn1
from etcdkit.base.certificates.pem import read_blocks

# Object identifiers, as they are encoded: extended key usages (1.3.6.1.5.5.7.3.x), and extensions (2.5.29.x).
SERVER_AUTH: Final = b"\x2b\x06\x01\x05\x05\x07\x03\x01"
CLIENT_AUTH: Final = b"\x2b\x06\x01\x05\x05\x07\x03\x02"
_SUBJECT_KEY_ID: Final = b"\x55\x1d\x0e"
_KEY_USAGE: Final = b"\x55\x1d\x0f"
_NAMES: Final = b"\x55\x1d\x11"
_BASIC_CONSTRAINTS: Final = b"\x55\x1d\x13"
_NAME_CONSTRAINTS: Final = b"\x55\x1d\x1e"
_AUTHORITY_KEY_ID: Final = b"\x55\x1d\x23"
_EXTENDED_KEY_USAGE: Final = b"\x55\x1d\x25"
_ANY_USAGE: Final = _EXTENDED_KEY_USAGE + b"\x00"
_COMMON_NAME: Final = b"\x55\x04\x03"  # 2.5.4.3

# The tags of the kinds of names that we read.
EMAIL, DNS, URI, ADDRESS = 0x81, 0x82, 0x86, 0x87
_VERSION_TAG, _EXTENSIONS_TAG, _EXCLUDED_TAG, _KEY_ID_TAG = 0xA0, 0xA3, 0xA1, 0x80


class GeneralName(NamedTuple):
    kind: int
    value: bytes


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
    common_name: str  # The last one of the subject.
    names: tuple[GeneralName, ...]  # The subject's alternative names.
    excluded_names: tuple[GeneralName, ...]  # By its name constraints.
    path_length: int | None  # How many intermediate CAs may be below it.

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
    """Return None if this is no certificate that we can read."""
    try:
        return _read_fields(der)
    except ValueError:
        return None


def _read_fields(der: bytes) -> X509Fields:
    signed, _algorithm, _signature = asn1.read_sequence(der)
    fields = asn1.split(signed.expect(asn1.SEQUENCE))
    if fields and fields[0].tag == _VERSION_TAG:
        del fields[0]
    serial, _algorithm, issuer, validity, subject, key, *optional = fields
    _start, end = asn1.split(validity.expect(asn1.SEQUENCE))
    extensions = _read_extensions(dict(optional).get(_EXTENSIONS_TAG))

    def items_of(extension: bytes) -> list[asn1.Value]:
        return asn1.read_sequence(extensions[extension]) if extension in extensions else []

    key_id = extensions.get(_SUBJECT_KEY_ID)
    path_length = dict(items_of(_BASIC_CONSTRAINTS)).get(asn1.INTEGER)
    excluded = asn1.split(dict(items_of(_NAME_CONSTRAINTS)).get(_EXCLUDED_TAG, b""))
    return X509Fields(
        der=der,
        serial=int.from_bytes(serial.expect(asn1.INTEGER), signed=True),
        issuer=issuer.expect(asn1.SEQUENCE),
        subject=subject.expect(asn1.SEQUENCE),
        expiry=end.as_unix_seconds(),
        public_key=key.expect(asn1.SEQUENCE),
        key_id=b"" if key_id is None else asn1.first(key_id).expect(asn1.OCTET_STRING),
        issuer_key_id=dict(items_of(_AUTHORITY_KEY_ID)).get(_KEY_ID_TAG, b""),
        usages=frozenset(each.expect(asn1.OBJECT_ID) for each in items_of(_EXTENDED_KEY_USAGE)),
        lacks_digital_signature=_lacks_digital_signature(extensions.get(_KEY_USAGE)),
        common_name=_read_common_name(subject.content),
        names=_read_names(items_of(_NAMES)),
        excluded_names=_read_names([asn1.first(each.expect(asn1.SEQUENCE)) for each in excluded]),
        path_length=None if path_length is None else int.from_bytes(path_length, signed=True),
    )


def _read_extensions(der: bytes | None) -> dict[bytes, bytes]:
    extensions: dict[bytes, bytes] = {}
    for each in [] if der is None else asn1.read_sequence(der):
        name, *_is_critical, value = asn1.split(each.expect(asn1.SEQUENCE))
        if name.expect(asn1.OBJECT_ID) in extensions:
            raise ValueError("repeated extension")
        extensions[name.content] = value.expect(asn1.OCTET_STRING)
    return extensions


def _lacks_digital_signature(key_usage: bytes | None) -> bool:
    if key_usage is None:
        return False
    _unused_bits, *flags = asn1.first(key_usage).expect(asn1.BIT_STRING)
    return not (flags and flags[0] & 0x80)


def read_attributes(name: bytes) -> Iterator[tuple[bytes, asn1.Value]]:
    """Yield the type and the value of each part of a subject or issuer. Raise ValueError."""
    for group in asn1.split(name):
        for attribute in asn1.split(group.expect(asn1.SET)):
            kind, value = asn1.split(attribute.expect(asn1.SEQUENCE))
            yield kind.expect(asn1.OBJECT_ID), value


def _read_common_name(subject: bytes) -> str:
    found = [value.as_text() for kind, value in read_attributes(subject) if kind == _COMMON_NAME]
    return found[-1] if found else ""


def _read_names(values: list[asn1.Value]) -> tuple[GeneralName, ...]:
    names = []
    for value in values:
        kind = value.tag & ~asn1.CONSTRUCTED  # a name in pieces must be refused, not skipped
        if kind in (EMAIL, DNS, URI, ADDRESS):
            names.append(GeneralName(kind, value.expect(kind)))
    return tuple(names)
