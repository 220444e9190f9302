"""TLS settings from etcdctl's flags. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

from __future__ import annotations

import ssl
import sys

from etcdkit.base.pem import PEM_BYTES_MAX, normalized_file, read_blocks
from etcdkit.cli.common.exits import BAD_ARGS, Exit


def client_context(*, cert: str, key: str, authority: str, verify: bool) -> ssl.SSLContext:
    """Return a client's context; if a file is not usable, the program ends with etcdctl's text."""
    if bool(cert) != bool(key):
        raise Exit(BAD_ARGS, f"KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")
    for path, kind in ((cert, "certificate"), (key, "key")):
        if path and not _holds_pem(path):
            raise Exit(BAD_ARGS, f"tls: failed to find any PEM data in {kind} input")
    files = authority
    try:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # As in Go: a common name is not used as a host name, and an intermediate CA may be the trust anchor.
        context.hostname_checks_common_name = False
        context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
        if not authority:
            context.load_default_certs()
        elif _holds_pem(authority):  # otherwise no server is trusted, as in etcdctl
            with normalized_file(authority) as path:
                context.load_verify_locations(path)
        if cert:
            files = f"{cert}, {key}"
            with normalized_file(cert) as cert_path, normalized_file(key) as key_path:
                context.load_cert_chain(cert_path, key_path, lambda: _ask_password(key))
    except ssl.SSLError as error:
        reason = (error.reason or str(error)).lower().replace("_", " ")
        reason = "private key does not match public key" if reason == "key values mismatch" else f"{reason} ({files})"
        raise Exit(BAD_ARGS, f"tls: {reason}") from None
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


def _ask_password(key: str) -> bytes:
    """Return the password of an encrypted key. Only a terminal is asked: other input is the command's own."""
    if not sys.stdin.isatty():
        raise Exit(BAD_ARGS, f"tls: failed to parse private key: {key} is protected by a password")
    from etcdkit.cli.common.password import ask

    return ask(f"Password of {key}: ")


def _holds_pem(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return bool(read_blocks(file.read(PEM_BYTES_MAX)))
    except OSError as error:
        raise Exit(BAD_ARGS, f"open {path}: {(error.strerror or '').lower()}") from None
