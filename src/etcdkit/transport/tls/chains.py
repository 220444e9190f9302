"""The certificate chains of a finished handshake. A resumed session has none: see `sessions`.

They come from the private object behind `SSLObject`. The public methods exist only since Python 3.13, and return bytes
that would need a second parser, with other ideas than OpenSSL's of what is valid.
"""

from __future__ import annotations

import ssl
from typing import Any, NamedTuple


class SentCertificate(NamedTuple):
    serial: int
    pem: str


def sent_chain(tls: ssl.SSLObject) -> list[SentCertificate]:
    """Return all certificates that the other side sent."""
    return [
        SentCertificate(int(each.get_info()["serialNumber"], 16), each.public_bytes())
        for each in _inner(tls).get_unverified_chain() or ()
    ]


def chain_expiry(tls: ssl.SSLObject) -> float:
    """Return when the first certificate of the verified chain expires, the CA included, in seconds since 1970."""
    return min(ssl.cert_time_to_seconds(each.get_info()["notAfter"]) for each in _inner(tls).get_verified_chain())


def _inner(tls: ssl.SSLObject) -> Any:
    return tls._sslobj  # type: ignore[attr-defined]
