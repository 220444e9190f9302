"""When X.509 certificates expire."""

from collections.abc import Sequence
from datetime import UTC, datetime
from math import inf
from typing import Final

from etcdkit.base.certificates.x509 import X509Fields, read_certificates

# From here on, members and `etcdctl doctor` warn. The alert rule has the same value.
WARNING_SECONDS: Final = 30 * 24 * 3600


def find_first_expiry(pem: bytes, *, after: float = -inf) -> int | None:
    """Return the earliest end of the certificates in a PEM file that lies after a time; None if there is none."""
    return min((each.expiry for each in read_certificates(pem) if each.expiry > after), default=None)


def find_bundle_expiry(bundle: bytes, own: Sequence[bytes], *, now: float) -> int | None:
    """Return the earliest end of the CAs in a PEM file, without expired ones that nothing is known to need.

    An expired CA is needed if it has signed a certificate in the PEM files `own` or a valid CA of the bundle, and no
    valid CA can take its place. If all have expired, the last one counts.
    """
    authorities = read_certificates(bundle)
    valid = [each for each in authorities if each.expiry > now]
    if not valid:
        return max((each.expiry for each in authorities), default=None)
    signed = [*valid, *(each for pem in own for each in read_certificates(pem))]

    def is_needed(expired: X509Fields) -> bool:
        below = filter(expired.may_have_signed, signed)
        return any(not any(ca.may_have_signed(each) for ca in valid) for each in below)

    return min(each.expiry for each in authorities if each.expiry > now or is_needed(each))


def format_expiry(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
