"""Our X.509 reader agrees with `cryptography` on each field, and refuses what it cannot read."""

import random
import warnings
from datetime import datetime, timedelta
from ipaddress import ip_address, ip_network

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.name import _ASN1Type
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from etcdkit.base.certificates.x509 import ADDRESS, DNS, EMAIL, URI, X509Fields, read_der

KINDS = {x509.DNSName: DNS, x509.RFC822Name: EMAIL, x509.UniformResourceIdentifier: URI, x509.IPAddress: ADDRESS}
USAGES = [
    ExtendedKeyUsageOID.SERVER_AUTH,
    ExtendedKeyUsageOID.CLIENT_AUTH,
    ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,
    x509.ObjectIdentifier("1.2.840.99999"),
]
LETTERS = {
    _ASN1Type.UTF8String: "aZ\0é名",
    _ASN1Type.BMPString: "aé名",
    _ASN1Type.UniversalString: "a名",
    _ASN1Type.PrintableString: "aZ .",
    _ASN1Type.T61String: "aZ*",
}


def random_subject(rng):
    attributes = []
    for _ in range(rng.randrange(4)):
        kind = rng.choice(list(LETTERS))
        text = "".join(rng.choices(LETTERS[kind], k=rng.randint(1, 20)))
        attributes.append(x509.NameAttribute(rng.choice([NameOID.COMMON_NAME, NameOID.ORGANIZATION_NAME]), text, kind))
    return x509.Name(attributes)


def random_names(rng, make_address):
    host = "".join(rng.choices("abZ-", k=rng.choice([1, 9, 130]))) + ".test"
    names = [
        x509.DNSName(host),
        x509.DNSName(f"x.{host}"),
        x509.RFC822Name(f"me@{host}"),
        x509.UniformResourceIdentifier(f"spiffe://{host}/x"),
        x509.IPAddress(make_address(rng.randbytes(rng.choice([4, 16])))),
        x509.DirectoryName(random_subject(rng)),
        x509.RegisteredID(USAGES[-1]),
    ]
    return rng.sample(names, rng.randint(1, len(names)))


def random_extensions(rng):
    subtrees = rng.sample([None, random_names(rng, ip_network), random_names(rng, ip_network)], 2)
    extensions = [
        x509.SubjectKeyIdentifier(rng.randbytes(20)),
        x509.AuthorityKeyIdentifier(rng.choice([None, rng.randbytes(8)]), [x509.DNSName("ca")], 7),
        x509.KeyUsage(*(rng.random() < 0.5 for _ in range(7)), False, False),
        x509.ExtendedKeyUsage(rng.sample(USAGES, rng.randint(1, 3))),
        x509.SubjectAlternativeName(random_names(rng, ip_address)),
        x509.IssuerAlternativeName(random_names(rng, ip_address)),
        x509.NameConstraints(*subtrees),
        x509.BasicConstraints(*rng.choice([(False, None), (True, None), (True, 0), (True, 200)])),
    ]
    return rng.sample(extensions, rng.randint(0, len(extensions)))


def random_certificate(rng, extensions=None):
    key = Ed25519PrivateKey.from_private_bytes(rng.randbytes(32))
    builder = x509.CertificateBuilder(
        issuer_name=random_subject(rng),
        subject_name=random_subject(rng),
        serial_number=1 + rng.getrandbits(rng.choice([8, 64, 158])),
        not_valid_before=datetime(1950, 1, 1),
        not_valid_after=datetime(rng.choice([1950, 1999, 2000, 2049, 2050, 9999]), 1, 1)
        + timedelta(seconds=rng.randrange(365 * 86400)),
    ).public_key(key.public_key())
    for extension in extensions or random_extensions(rng):
        builder = builder.add_extension(extension, critical=rng.random() < 0.5)
    return builder.sign(key, None).public_bytes(Encoding.DER)


def content(der):
    return der[2 + max(der[1] - 0x80, 0) :]


def encoded(value):
    if isinstance(value, str):
        return value.encode()
    return value.packed if hasattr(value, "packed") else value.network_address.packed + value.netmask.packed


def read_with_library(der):
    certificate = x509.load_der_x509_certificate(der)
    extensions = {type(each.value): each.value for each in certificate.extensions}

    def field(extension, name):
        return getattr(extensions[extension], name) if extension in extensions else None

    def names(found):
        return tuple((KINDS[type(each)], encoded(each.value)) for each in found or () if type(each) in KINDS)

    common_names = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    usages = [x509.ExtendedKeyUsage([each]).public_bytes() for each in extensions.get(x509.ExtendedKeyUsage, ())]
    return X509Fields(
        der=der,
        serial=certificate.serial_number,
        issuer=content(certificate.issuer.public_bytes()),
        subject=content(certificate.subject.public_bytes()),
        expiry=int(certificate.not_valid_after_utc.timestamp()),
        public_key=content(certificate.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)),
        key_id=field(x509.SubjectKeyIdentifier, "digest") or b"",
        issuer_key_id=field(x509.AuthorityKeyIdentifier, "key_identifier") or b"",
        usages=frozenset(content(content(each)) for each in usages),
        lacks_digital_signature=field(x509.KeyUsage, "digital_signature") is False,
        common_name=common_names[-1].value if common_names else "",
        names=names(extensions.get(x509.SubjectAlternativeName)),
        excluded_names=names(field(x509.NameConstraints, "excluded_subtrees")),
        path_length=field(x509.BasicConstraints, "path_length"),
    )


def compare_damaged(der):
    """Return whether both readers accept these bytes; then they must agree. It also serves as a fuzzer's target."""
    ours = read_der(der)
    if ours is None:
        return False
    try:
        with warnings.catch_warnings(action="ignore"):
            theirs = read_with_library(der)
    except Exception:  # the library is stricter, and its errors have no common base
        return False
    # OpenSSL and we read the 8-bit string types as Latin-1, the library as UTF-8.
    if ours.common_name == theirs.common_name.encode().decode("latin-1"):
        theirs = theirs._replace(common_name=ours.common_name)
    assert ours == theirs
    return True


def test_each_field_is_that_of_cryptography():
    for seed in range(300):
        der = random_certificate(random.Random(seed))
        assert read_der(der) == read_with_library(der), seed


def test_a_damaged_certificate_is_refused_or_read_as_cryptography_reads_it():
    rng, compared = random.Random(1), 0
    for _ in range(50):
        der = random_certificate(rng)
        for at in rng.sample(range(len(der)), 30):
            assert read_der(der[:at]) is None
            compared += compare_damaged(der[:at] + rng.randbytes(1) + der[at + 1 :])
    assert compared > 300


@pytest.mark.parametrize(
    ("good", "bad"),
    [
        (b"\x82\x06a.test", b"\xa2\x06\x04\x04test"),
        (b"\x82\x06a.test", b"\x9f\x02\x05a\x04\x02st"),
        (b"\x82\x06a.test", b"\x82\x07a.test"),
        (b"\x30\x08\x82\x06a.test", b"\x30\x80\x82\x04test\0\0"),
        (b"\x06\x03\x55\x1d\x12", b"\x06\x03\x55\x1d\x11"),
    ],
    ids=["name in pieces", "long tag", "truncated name", "indefinite length", "repeated extension"],
)
def test_an_encoding_that_could_hide_a_name_is_refused(good, bad):
    extensions = [
        x509.SubjectAlternativeName([x509.DNSName("a.test")]),
        x509.IssuerAlternativeName([x509.DNSName("b")]),
    ]
    der = random_certificate(random.Random(1), extensions)

    assert read_der(der).names == ((DNS, b"a.test"),)
    assert read_der(der.replace(good, bad)) is None
