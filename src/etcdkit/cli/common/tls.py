"""TLS settings from etcdctl's flags. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

import ssl
import sys
from collections.abc import Callable

from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.password import ask
from etcdkit.transport.dial.context import load_key_pair, make_context, without_added_cas
from etcdkit.transport.dial.renewal import ClientFiles, ClientPems

# By the path of the key. A process asks once: when a key is renewed, nobody is there to answer.
_typed_passwords: dict[str, bytes] = {}


def client_context(*, cert: str, key: str, authority: str, verify: bool) -> ssl.SSLContext:
    """Return a context whose connections use renewed files. If one is not usable now, end with etcdctl's text."""
    if bool(cert) != bool(key):
        raise Exit(BAD_ARGS, f"KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")
    try:
        files = ClientFiles(ca=authority, cert=cert, key=key, warn=_warn)
    except NotUtf8Error as error:
        raise Exit(BAD_ARGS, f"tls: {error}") from None
    except OSError as error:
        raise Exit(BAD_ARGS, f"open {error.filename}: {(error.strerror or '').lower()}") from None
    for file, kind in ((files.first.cert, "certificate"), (files.first.key, "key")):
        if file and not file.content:
            raise Exit(BAD_ARGS, f"tls: failed to find any PEM data in {kind} input")
    paths = authority
    try:
        context = make_context(files.first.authorities, verify=verify)
        paths = f"{cert}, {key}"
        _load_pair(context, files.first, lambda: _ask_password(key))
    except ssl.SSLError as error:
        reason = (error.reason or str(error)).lower().replace("_", " ")
        reason = "private key does not match public key" if reason == "key values mismatch" else f"{reason} ({paths})"
        if key in _typed_passwords and not error.reason and paths != authority:
            reason = f"failed to parse private key: the password does not fit {key}"
        raise Exit(BAD_ARGS, f"tls: {reason}") from None

    def renew(contents: ClientPems) -> ssl.SSLContext:
        renewed = make_context(contents.authorities, verify=verify)
        _load_pair(renewed, contents, lambda: _typed_passwords.get(key, b""))
        return renewed

    files.follow(context, renew)
    return context


def _load_pair(context: ssl.SSLContext, contents: ClientPems, password: Callable[[], bytes]) -> None:
    if contents.cert and contents.key:
        load_key_pair(context, without_added_cas(contents.cert), contents.key, password)


def _ask_password(key: str) -> bytes:
    """Return the password of an encrypted key. Only a terminal is asked: other input is the command's own."""
    if key not in _typed_passwords:
        if not sys.stdin.isatty():
            raise Exit(BAD_ARGS, f"tls: failed to parse private key: {key} is protected by a password")
        _typed_passwords[key] = ask(f"Password of {key}: ")
    return _typed_passwords[key]


def _warn(text: str) -> None:
    print(f"Warning: {text}", file=sys.stderr, flush=True)
