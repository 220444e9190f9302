"""The usual TLS settings of a client. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

__lazy_modules__ = ["getpass"]

import getpass
import ssl
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from etcdkit.base.certificates.pem import PemFile, read_pem
from etcdkit.client.log import logger
from etcdkit.transport.dial.context import load_key_pair, make_context
from etcdkit.transport.dial.renewal import ClientFiles, ClientPems
from etcdkit.transport.dial.standard_context import is_from_truststore

# By the path of the key: a process asks for each password once.
_typed_passwords: dict[str, str] = {}


def default_context(ca: str = "", *, verify: bool = True) -> ssl.SSLContext:
    """Return a context that trusts the authorities in the file `ca`, or those of the system. Raise OSError."""
    return _trusting(read_pem(ca) if ca else None, verify)


def context_from_files(
    ca: str, cert: str, key: str, password: str | bytes | None = None, *, verify: bool = True
) -> ssl.SSLContext:
    """Return a context whose connections use renewed files. Without `key`, the key is in `cert`. Raise OSError.

    Without `password`, ask for that of an encrypted key: on the terminal, or else on standard input.
    """
    files = ClientFiles(ca=ca, cert=cert, key=cert and key, warn=lambda text: logger().warning("%s", text))

    def make(contents: ClientPems, secret: str | bytes | Callable[[], str]) -> ssl.SSLContext:
        context = _trusting(contents.authorities, verify)
        if contents.cert:
            _load_certificate(context, contents.cert, contents.key or contents.cert, secret)
        return context

    if password is None:
        context = _make_asking(lambda ask: make(files.first, ask), key or cert)
        password = _typed_passwords.get(key or cert, "")
    else:
        context = make(files.first, password)
    files.follow(context, lambda contents: make(contents, password))
    return context


def _make_asking(make: Callable[[Callable[[], str]], ssl.SSLContext], key: str) -> ssl.SSLContext:
    """Ask only if the key is encrypted, and no earlier answer fits."""
    if key in _typed_passwords:
        with suppress(OSError):
            return make(lambda: _typed_passwords[key])

    @cache
    def ask() -> str:
        _typed_passwords[key] = _ask_password()
        return _typed_passwords[key]

    return make(ask)


def _trusting(authorities: PemFile | None, verify: bool) -> ssl.SSLContext:
    if verify and not authorities and is_from_truststore(ssl.SSLContext):
        # The program wants truststore to find the system's CAs. Like a user's own context, it keeps its checks.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.hostname_checks_common_name = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        return context
    try:
        if authorities and not authorities.content:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, "no certificate or crl found")
        return make_context(authorities, verify=verify)
    except ssl.SSLError as error:
        if authorities:
            error.strerror = f"{error.strerror} ({authorities.path})"
        raise


def _load_certificate(
    context: ssl.SSLContext, cert: PemFile, key: PemFile, password: str | bytes | Callable[[], str]
) -> None:
    try:
        # Unlike in Go, OpenSSL adds the certificate's CAs from the file `ca`. Programs may rely on that.
        load_key_pair(context, cert, key, password)
    except OSError as error:
        if b"ENCRYPTED" in key.content and getattr(error, "reason", None) != "KEY_VALUES_MISMATCH":
            raise OSError(f"{key.path} is protected by a password, which is missing or wrong") from None
        paths = cert.path if key is cert else f"{cert.path}, {key.path}"
        error.strerror = f"{error.strerror} ({paths})"
        raise


def _ask_password() -> str:
    try:
        # A password may be piped in, also to a program that turns warnings into errors.
        with warnings.catch_warnings(action="ignore", category=getpass.GetPassWarning):
            return getpass.getpass("Enter PEM pass phrase:")
    except EOFError:
        return ""
