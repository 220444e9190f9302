"""Certificate, key and CA files: read once, checked, and loaded into SSL contexts from memory.

Errors begin with Go's text, if Go has one, and name the file.
"""

from __future__ import annotations

import logging
import ssl
from dataclasses import dataclass, field

from etcdkit.base.log import log_warn
from etcdkit.base.pem import PEM_BYTES_MAX, as_file, read_blocks


class TlsFilesError(Exception):
    """The files are missing or not usable."""


@dataclass(frozen=True, slots=True)
class PemFile:
    path: str
    content: bytes = field(repr=False)  # In the strict form; empty if the file has no PEM.


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyPair:
    """A certificate with its chain, and its key."""

    cert: PemFile
    key: PemFile


def read_key_pair(cert_file: str, key_file: str, log: logging.Logger) -> KeyPair:
    """Return a pair that can be loaded. Raise TlsFilesError."""
    if not cert_file or not key_file:
        raise TlsFilesError(f"KeyFile and CertFile must both be present[key: {key_file}, cert: {cert_file}]")
    pair = KeyPair(cert=_read_pem(cert_file, log), key=_read_pem(key_file, log))
    for file, kind, label in ((pair.cert, "certificate", b"CERTIFICATE-"), (pair.key, "key", b"PRIVATE KEY-")):
        if not file.content:
            raise TlsFilesError(f"tls: failed to find any PEM data in {kind} input ({file.path})")
        if label not in file.content:
            raise TlsFilesError(f"tls: found PEM data, but no {label[:-1].decode().lower()} ({file.path})")
    load_key_pair(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), pair)
    return pair


def read_authorities(path: str, log: logging.Logger) -> PemFile:
    """Return a CA file that can be loaded. Raise TlsFilesError."""
    file = _read_pem(path, log)
    load_authorities(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), file)
    return file


def load_key_pair(context: ssl.SSLContext, pair: KeyPair) -> None:
    """Raise TlsFilesError."""
    cert, key = pair.cert, pair.key
    try:
        with as_file(cert.content, fallback=cert.path) as certs, as_file(key.content, fallback=key.path) as keys:
            # Never prompt on the terminal: a key with a password is an error, as in Go.
            context.load_cert_chain(certs, keys, password=_refuse_password)
    except _PasswordWanted:
        raise TlsFilesError(f"tls: failed to parse private key: it is encrypted ({key.path})") from None
    except OSError as error:
        raise TlsFilesError(f"tls: {_reason(error)} ({cert.path}, {key.path})") from None


def load_authorities(context: ssl.SSLContext, file: PemFile) -> None:
    """Raise TlsFilesError. As in etcd, a file without certificates is valid: then no certificate is accepted."""
    try:
        with as_file(file.content, fallback=file.path) as path:
            context.load_verify_locations(cafile=path)
    except OSError as error:
        if getattr(error, "reason", None) != "NO_CERTIFICATE_OR_CRL_FOUND":
            raise TlsFilesError(f"{file.path}: {_reason(error)}") from None


def _read_pem(path: str, log: logging.Logger) -> PemFile:
    try:
        with open(path, "rb") as file:
            content = file.read(PEM_BYTES_MAX + 1)
    except OSError as error:
        raise TlsFilesError(f"open {path}: {(error.strerror or str(error)).lower()}") from None
    if len(content) > PEM_BYTES_MAX:
        raise TlsFilesError(f"{path}: larger than {PEM_BYTES_MAX} bytes")
    blocks = read_blocks(content)
    intact = [block for block in blocks if block is not None]
    if blocks and not intact:
        raise TlsFilesError(f"tls: the PEM data is incomplete or not valid base64 ({path})")
    if len(intact) < len(blocks):
        log_warn(log, "skipped a PEM block that is incomplete or not valid base64", path=path)
    return PemFile(path, b"".join(intact))


class _PasswordWanted(Exception):
    pass


def _refuse_password() -> str:
    raise _PasswordWanted


def _reason(error: OSError) -> str:
    if not isinstance(error, ssl.SSLError):
        return (error.strerror or str(error)).lower()
    if error.reason in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return "private key does not match public key"
    # OpenSSL gives no reason if it cannot decode a block.
    return (error.reason or "malformed certificate or key").lower().replace("_", " ")
