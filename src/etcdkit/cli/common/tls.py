"""TLS settings from etcdctl's flags. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

from __future__ import annotations

import ssl
import sys
from functools import cache

from etcdkit.base.pem import PemFile, read_pem
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.transport.dial.context import load_key_pair, make_context, without_added_cas


def client_context(*, cert: str, key: str, authority: str, verify: bool) -> ssl.SSLContext:
    """Return a client's context; if a file is not usable, the program ends with etcdctl's text."""
    if bool(cert) != bool(key):
        raise Exit(BAD_ARGS, f"KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")
    for path, kind in ((cert, "certificate"), (key, "key")):
        if path and not _read(path).content:
            raise Exit(BAD_ARGS, f"tls: failed to find any PEM data in {kind} input")
    files = authority
    try:
        context = make_context(_read(authority) if authority else None, verify=verify)
        if cert:
            files = f"{cert}, {key}"
            load_key_pair(context, without_added_cas(_read(cert)), _read(key), cache(lambda: _ask_password(key)))
    except ssl.SSLError as error:
        reason = (error.reason or str(error)).lower().replace("_", " ")
        reason = "private key does not match public key" if reason == "key values mismatch" else f"{reason} ({files})"
        raise Exit(BAD_ARGS, f"tls: {reason}") from None
    return context


def _ask_password(key: str) -> bytes:
    """Return the password of an encrypted key. Only a terminal is asked: other input is the command's own."""
    if not sys.stdin.isatty():
        raise Exit(BAD_ARGS, f"tls: failed to parse private key: {key} is protected by a password")
    from etcdkit.cli.common.password import ask

    return ask(f"Password of {key}: ")


def _read(path: str) -> PemFile:
    try:
        return read_pem(path)
    except OSError as error:
        raise Exit(BAD_ARGS, f"open {path}: {(error.strerror or '').lower()}") from None
