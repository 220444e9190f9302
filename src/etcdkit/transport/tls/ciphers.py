"""Cipher suites, by the names that `--cipher-suites` accepts, which are Go's.

Only suites of TLS 1.2 can be selected, as in Go: the three of TLS 1.3 are always on, and naming them has no effect.

    default   those of Go 1.16, except the ones that OpenSSL has disabled (RC4, 3DES)
    named     only these; suites that common OpenSSL builds no longer contain are accepted without effect
"""

from collections.abc import Iterable
from typing import Final

# Go's name -> OpenSSL's name; empty: common OpenSSL builds no longer contain it.
_SUITES: Final = {
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256": "ECDHE-ECDSA-AES128-GCM-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "ECDHE-RSA-AES128-GCM-SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": "ECDHE-ECDSA-AES256-GCM-SHA384",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": "ECDHE-RSA-AES256-GCM-SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-ECDSA-CHACHA20-POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-RSA-CHACHA20-POLY1305",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA": "ECDHE-ECDSA-AES128-SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA": "ECDHE-RSA-AES128-SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA": "ECDHE-ECDSA-AES256-SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA": "ECDHE-RSA-AES256-SHA",
    "TLS_RSA_WITH_AES_128_GCM_SHA256": "AES128-GCM-SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384": "AES256-GCM-SHA384",
    "TLS_RSA_WITH_AES_128_CBC_SHA": "AES128-SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA": "AES256-SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256": "ECDHE-ECDSA-AES128-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256": "ECDHE-RSA-AES128-SHA256",
    "TLS_RSA_WITH_AES_128_CBC_SHA256": "AES128-SHA256",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA": "",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA": "",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA": "",
    "TLS_RSA_WITH_RC4_128_SHA": "",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA": "",
}
# Go's names for two suites up to 1.13; etcd accepts them, too.
_FORMER_NAMES: Final = {
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305": "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305": "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
}
TLS13_SUITES: Final = frozenset({"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"})
HTTP2_SUITES: Final = ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")
# Go uses CBC suites with SHA-256 only if they are named.
DEFAULT_SUITES: Final = tuple(name for name, known in _SUITES.items() if known and not name.endswith("_CBC_SHA256"))


def find_unknown_suite(names: Iterable[str]) -> str | None:
    """Return the first name that etcd does not know."""
    known = {*_SUITES, *_FORMER_NAMES, *TLS13_SUITES}
    return next((name for name in names if name not in known), None)


def openssl_names(names: Iterable[str]) -> list[str]:
    """Return OpenSSL's names for those of `names` that are TLS 1.2 suites; may be empty."""
    return [known for known in (_SUITES.get(_FORMER_NAMES.get(name, name)) for name in names) if known]


def lacks_http2_suite(names: Iterable[str]) -> bool:
    """Return whether suites are selected, but none that HTTP/2 requires: Go then refuses to serve."""
    chosen = set(names)
    return bool(chosen) and chosen.isdisjoint(HTTP2_SUITES)
