"""Certificate, key and CA files: read once, and checked by loading them.

Errors begin with Go's text, if Go has one, and name the file. `on_skipped` gets the path of a file that has a damaged
block beside intact ones.
"""

import ssl
from collections.abc import Callable
from dataclasses import dataclass

from etcdkit.base.certificates.pem import PEM_BYTES_MAX, PemFile, check_encoding, read_blocks
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.transport.dial.context import load_key_pair, trust
from etcdkit.transport.dial.from_files import TlsFilesError


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyPair:
    """A certificate with its chain, and its key."""

    cert: PemFile
    key: PemFile


def read_key_pair(cert_file: str, key_file: str, on_skipped: Callable[[str], None]) -> KeyPair:
    """Return a pair that can be loaded. Raise TlsFilesError."""
    if not cert_file or not key_file:
        raise TlsFilesError(f"KeyFile and CertFile must both be present[key: {key_file}, cert: {cert_file}]")
    pair = KeyPair(cert=_read_pem(cert_file, on_skipped), key=_read_pem(key_file, on_skipped))
    for file, kind, label in ((pair.cert, "certificate", b"CERTIFICATE-"), (pair.key, "key", b"PRIVATE KEY-")):
        if not file.content:
            raise TlsFilesError(f"tls: failed to find any PEM data in {kind} input ({file.path})")
        if label not in file.content:
            raise TlsFilesError(f"tls: found PEM data, but no {label[:-1].decode().lower()} ({file.path})")
    try:
        # Never prompt on the terminal: a key with a password is an error, as in Go.
        load_key_pair(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), pair.cert, pair.key, b"")
    except OSError as error:
        if b"ENCRYPTED" in pair.key.content:
            raise TlsFilesError(f"tls: failed to parse private key: it is encrypted ({key_file})") from None
        raise TlsFilesError(f"tls: {_reason(error)} ({cert_file}, {key_file})") from None
    return pair


def read_authorities(path: str, on_skipped: Callable[[str], None]) -> PemFile:
    """Return a CA file that can be loaded. Raise TlsFilesError. As in etcd, a file without certificates is valid."""
    file = _read_pem(path, on_skipped)
    try:
        trust(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), file)
    except OSError as error:
        if getattr(error, "reason", None) != "NO_CERTIFICATE_OR_CRL_FOUND":
            raise TlsFilesError(f"{path}: {_reason(error)}") from None
        return PemFile(path, b"")
    return file


def _read_pem(path: str, on_skipped: Callable[[str], None]) -> PemFile:
    try:
        with open(path, "rb") as file:
            content = file.read(PEM_BYTES_MAX + 1)
        check_encoding(content, path)
    except NotUtf8Error as error:
        raise TlsFilesError(f"tls: {error}") from None
    except OSError as error:
        raise TlsFilesError(f"open {path}: {(error.strerror or str(error)).lower()}") from None
    if len(content) > PEM_BYTES_MAX:
        raise TlsFilesError(f"{path}: larger than {PEM_BYTES_MAX} bytes")
    blocks = read_blocks(content)
    intact = [block for block in blocks if block is not None]
    if blocks and not intact:
        raise TlsFilesError(f"tls: the PEM data is incomplete or not valid base64 ({path})")
    if len(intact) < len(blocks):
        on_skipped(path)
    return PemFile(path, b"".join(intact))


def _reason(error: OSError) -> str:
    if not isinstance(error, ssl.SSLError):
        return (error.strerror or str(error)).lower()
    if error.reason in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return "private key does not match public key"
    if error.reason in ("EE_KEY_TOO_SMALL", "CA_KEY_TOO_SMALL"):
        return "a key is too small: issue certificates with RSA keys of at least 2048 bits"
    # OpenSSL gives no reason if it cannot decode a block.
    return (error.reason or "malformed certificate or key").lower().replace("_", " ")
