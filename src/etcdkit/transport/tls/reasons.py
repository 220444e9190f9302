"""Reasons of failed handshakes for the log; common OpenSSL reasons get Go's wording."""

from __future__ import annotations

import ssl
from typing import Final

_WORDS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "tls: client didn't provide a certificate",
    "NO_SHARED_CIPHER": "tls: no cipher suite supported by both client and server",
    "UNSUPPORTED_PROTOCOL": "tls: client offered only unsupported versions",
    "HTTP_REQUEST": "tls: first record does not look like a TLS handshake",
    "WRONG_VERSION_NUMBER": "tls: first record does not look like a TLS handshake",
    "UNEXPECTED_EOF_WHILE_READING": "EOF",
}
# Alerts from the other side that OpenSSL and Go name differently.
_ALERT_WORDS: Final = {
    "bad record mac": "bad record MAC",
    "certificate expired": "expired certificate",
    "certificate revoked": "revoked certificate",
    "certificate unknown": "unknown certificate",
    "decode error": "error decoding message",
    "decrypt error": "error decrypting message",
    "insufficient security": "insufficient security level",
    "protocol version": "protocol version not supported",
    "unknown ca": "unknown certificate authority",
}
_VERIFY_WORDS: Final = {
    10: "x509: certificate has expired or is not yet valid",
    9: "x509: certificate has expired or is not yet valid",
    18: "x509: certificate signed by unknown authority",
    19: "x509: certificate signed by unknown authority",
    20: "x509: certificate signed by unknown authority",
    21: "x509: certificate signed by unknown authority",
}


def handshake_reason(error: BaseException) -> str:
    """Return the log's text for the error."""
    if isinstance(error, ssl.SSLCertVerificationError):
        words = _VERIFY_WORDS.get(error.verify_code, f"x509: {error.verify_message}")
        return f"tls: failed to verify certificate: {words}"
    if not isinstance(error, ssl.SSLError) or not hasattr(error, "reason"):  # only errors of OpenSSL have one
        return str(error) or type(error).__name__
    reason = error.reason or str(error)
    if reason in _WORDS:
        return _WORDS[reason]
    head, alert, rest = reason.lower().replace("_", " ").partition(" alert ")
    return f"remote error: tls: {_ALERT_WORDS.get(rest, rest)}" if alert else f"tls: {head}"
