"""The usual TLS settings of a client. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

from __future__ import annotations

import ssl
import sys
from functools import cache

from etcdkit.base.pem import read_pem
from etcdkit.transport.dial.context import load_key_pair, make_context
from etcdkit.transport.dial.standard_context import is_from_truststore


def default_context(ca: str = "", *, verify: bool = True) -> ssl.SSLContext:
    """Return a context that trusts the authorities in the file `ca`, or those of the system. Raise OSError."""
    if verify and not ca and is_from_truststore(ssl.SSLContext):
        # The program wants truststore to find the system's CAs. Like a user's own context, it keeps its checks.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.hostname_checks_common_name = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        return context
    authorities = read_pem(ca) if ca else None
    try:
        if authorities and not authorities.content:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, "no certificate or crl found")
        return make_context(authorities, verify=verify)
    except ssl.SSLError as error:
        error.strerror = f"{error.strerror} ({ca})"
        raise


def load_certificate(context: ssl.SSLContext, cert: str, key: str, password: str | bytes | None = None) -> None:
    """Load the client's certificate; without `key`, the key is in the same file. Raise OSError.

    Without `password`, ask for that of an encrypted key: on the terminal, or else on standard input.
    """
    cert_file, key_file = read_pem(cert), read_pem(key or cert)
    # Earlier versions let OpenSSL ask.
    must_ask = password is None and sys.version_info >= (3, 15)
    try:
        # Unlike in Go, OpenSSL adds the certificate's CAs from the file `ca`. Programs may rely on that.
        load_key_pair(context, cert_file, key_file, cache(_ask_password) if must_ask else password)
    except OSError as error:
        if b"ENCRYPTED" in key_file.content and getattr(error, "reason", None) != "KEY_VALUES_MISMATCH":
            raise OSError(f"{key or cert} is protected by a password, which is missing or wrong") from None
        error.strerror = f"{error.strerror} ({', '.join(str(path) for path in (cert, key) if path)})"
        raise


def _ask_password() -> str:
    from getpass import getpass

    try:
        return getpass("Enter PEM pass phrase:")
    except EOFError:
        return ""
