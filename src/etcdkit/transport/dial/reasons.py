"""Why a connection or its TLS handshake has failed, in Go's words."""

import os
import socket
import sys
from typing import Final

_UNKNOWN_AUTHORITY: Final = "x509: certificate signed by unknown authority"
_EXPIRED: Final = "x509: certificate has expired or is not yet valid"
_NO_TLS: Final = "tls: first record does not look like a TLS handshake"
_LOG_WORDS: Final = {
    "x509: certificate has expired": _EXPIRED,
    "x509: certificate is not yet valid": _EXPIRED,
    "x509: unable to verify the first certificate": _UNKNOWN_AUTHORITY,
    "tls: peer did not return a certificate": "tls: client didn't provide a certificate",
    "tls: no shared cipher": "tls: no cipher suite supported by both client and server",
    "tls: unsupported protocol": "tls: client offered only unsupported versions",
    "tls: http request": _NO_TLS,
    "tls: wrong version number": _NO_TLS,
    "tls: unexpected eof while reading": "EOF",
    # Alerts from the other side.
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
_REMOTE: Final = "remote error: tls: "


def is_from_openssl(error: BaseException | None) -> bool:
    return isinstance(error, OSError) and hasattr(error, "reason")


def handshake_reason(error: BaseException | None) -> str:
    """Return the text that clients and tools show for an error of OpenSSL."""
    if message := getattr(error, "verify_message", ""):
        return _UNKNOWN_AUTHORITY if "issuer certificate" in message or "self-signed" in message else f"x509: {message}"
    words = (getattr(error, "reason", None) or "handshake failure").lower().replace("_", " ")
    _, alert, rest = words.partition(" alert ")
    return _REMOTE + rest if alert else f"tls: {words}"


def logged_reason(error: BaseException) -> str:
    """Return the text that members and proxies log for a failed handshake."""
    if not is_from_openssl(error):
        return str(error) or type(error).__name__
    _, remote, text = handshake_reason(error).rpartition(_REMOTE)
    start = "tls: failed to verify certificate: " if text.startswith("x509: ") else remote
    return start + _LOG_WORDS.get(text, text)


def socket_error_text(number: int) -> str:
    """Return the system's text for the error of a socket. On Windows, `os.strerror` does not know these numbers."""
    if sys.platform == "win32":
        import ctypes

        return ctypes.FormatError(number).rstrip(".")
    return os.strerror(number)


def dial_text(address: str, error: BaseException | None, network: str = "tcp") -> str:
    """Return the text of Go's dialer. `address` is `host:port`, or a path."""
    if isinstance(error, UnicodeError | socket.gaierror):
        return f"dial {network}: lookup {address.rpartition(':')[0].strip('[]')}: no such host"
    if isinstance(error, TimeoutError):
        return f"dial {network} {address}: i/o timeout"
    # asyncio has texts of its own, and puts those of a host with several addresses into one error without a number.
    first = str(error).partition("[Errno ")[2].partition("]")[0]
    if isinstance(error, OSError) and (number := error.errno or (int(first) if first.isdecimal() else 0)) > 0:
        reason = socket_error_text(getattr(error, "winerror", None) or number)
        return f"dial {network} {address}: connect: {reason.lower()}"
    return f"dial {network} {address}: {getattr(error, 'strerror', None) or str(error) or type(error).__name__}"


def grpc_dial_text(address: str, network: str, error: BaseException | None) -> tuple[str, str]:
    """Return the text of Go's gRPC client, and the cause alone."""
    if is_from_openssl(error):
        reason = handshake_reason(error)
        text = f"authentication handshake failed: {reason}"
    else:
        text = f"Error while dialing {dial_text(address, error, network)}"
        reason = text.partition(": ")[2].removeprefix("connect: ")
    return f'connection error: desc = "transport: {text}"', reason
