"""Parses --auth-token: the kind of token, and its options.

    simple
    jwt,sign-method=RS256,pub-key=<file>,priv-key=<file>,ttl=10m

Texts of errors are etcd's. Upstream: server/auth/options.go, auth.NewTokenProvider.
"""

import logging
import secrets
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from etcdkit.base.certificates.pem import check_encoding, normalize_pem
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.go.duration import parse_nanoseconds
from etcdkit.base.go.text import GoError
from etcdkit.base.log import log_error, log_warn
from etcdkit.state.auth.tokens import NoTokens, SimpleTokens, Tokens

JWT_TTL_SECONDS_DEFAULT: Final = 300.0
FAMILIES: Final = ("HS", "RS", "PS", "ES")
METHODS: Final = frozenset({"EdDSA", *(f"{family}{bits}" for family in FAMILIES for bits in (256, 384, 512))})
# Methods that Go's library knows but etcd has no keys for, with the name of Go's type.
UNSUPPORTED_METHODS: Final = frozendict({"none": "*jwt.signingMethodNone"})
KNOWN_OPTIONS: Final = frozenset({"sign-method", "pub-key", "priv-key", "ttl"})
INVALID_OPTIONS: Final = "auth: invalid auth options"
NO_PEM: Final = "Invalid Key: Key must be a PEM encoded PKCS1 or PKCS8 key"


class TokenOptionsError(Exception):
    """--auth-token is invalid; `str()` is the reason. `detail` names the files, where etcd's text does not."""

    def __init__(self, text: str, detail: str = "") -> None:
        super().__init__(text)
        self.detail = detail


def make_tokens(
    text: str,
    *,
    ttl_seconds: float,
    clock: Callable[[], float],
    log: logging.Logger,
    wall_seconds: Callable[[], float] = time.time,
    checks_issue_time: bool = True,
    cluster_id: int = 0,
) -> Tokens:
    """Return the tokens that --auth-token describes. Raise TokenOptionsError."""
    kind, options = _split(text, log)
    if kind == "simple":
        return SimpleTokens(clock=clock, choose=secrets.choice, ttl_seconds=ttl_seconds)
    if kind == "jwt":
        return _make_jwt(options, wall_seconds, log, checks_issue_time=checks_issue_time, cluster_id=cluster_id)
    if not kind:
        return NoTokens()
    log_warn(log, "unknown token type", type=kind, error=INVALID_OPTIONS)
    raise TokenOptionsError(INVALID_OPTIONS)


def _split(text: str, log: logging.Logger) -> tuple[str, dict[str, str]]:
    kind, *pairs = text.split(",")
    options: dict[str, str] = {}
    for pair in pairs:
        parts = pair.split("=")
        if len(parts) != 2 or parts[0] in options:
            log_error(log, "invalid token option", option=text)
            raise TokenOptionsError(INVALID_OPTIONS)
        options[parts[0]] = parts[1]
    return kind, options


def _make_jwt(
    options: dict[str, str],
    wall_seconds: Callable[[], float],
    log: logging.Logger,
    *,
    checks_issue_time: bool,
    cluster_id: int,
) -> Tokens:
    try:
        ttl_seconds = _read_ttl(options.get("ttl", ""))
        public = _read_file(options.get("pub-key", ""))
        private = _read_file(options.get("priv-key", ""))
        method = options.get("sign-method", "")
        if method not in METHODS and method not in UNSUPPORTED_METHODS:
            raise TokenOptionsError("auth: invalid auth signature method")
        if not method.startswith("HS"):  # whose key is any bytes
            check_encoding(public, options.get("pub-key", ""))
            check_encoding(private, options.get("priv-key", ""))
    except NotUtf8Error as error:
        raise TokenOptionsError(INVALID_OPTIONS, str(error)) from None
    except (GoError, OSError, TokenOptionsError) as error:
        log_error(log, "problem loading JWT options", error=str(error))
        detail = f"open {error.filename}: {(error.strerror or '').lower()}" if isinstance(error, OSError) else ""
        raise TokenOptionsError(INVALID_OPTIONS, detail) from None
    unknown = sorted(options.keys() - KNOWN_OPTIONS)
    if unknown:
        log_warn(log, "unknown JWT options", keys=unknown)
    if method in UNSUPPORTED_METHODS:
        raise TokenOptionsError(f"unsupported signing method: {UNSUPPORTED_METHODS[method]}")
    try:
        signing_key, verifying_key = _load_keys(method, private, public)
    except TokenOptionsError as error:
        paths = [options[name] for name in ("priv-key", "pub-key") if name in options]
        raise TokenOptionsError(str(error), ", ".join(paths)) from error
    from etcdkit.state.auth.jwt_tokens import JwtTokens  # a usual start does not need it

    tokens = JwtTokens(
        algorithm=method,
        checks_issue_time=checks_issue_time,
        cluster_id=cluster_id,
        signing_key=signing_key,
        verifying_key=verifying_key,
        ttl_seconds=ttl_seconds,
        wall_seconds=wall_seconds,
        log=log,
    )
    try:
        tokens.check_key()
    except Exception as error:  # the libraries have many kinds: a key of another curve, or one that is too short
        raise TokenOptionsError(f"auth: the key {options['priv-key']} cannot sign with {method}: {error}") from error
    return tokens


def _read_ttl(text: str) -> float:
    return parse_nanoseconds(text) / 1e9 if text else JWT_TTL_SECONDS_DEFAULT


def _read_file(path: str) -> bytes:
    return Path(path).read_bytes() if path else b""


def _load_keys(method: str, private: bytes, public: bytes) -> tuple[Any, Any]:
    """Return the keys to sign and to verify with; the first is None if there is only a public key."""
    if method.startswith("HS"):
        if not private:
            raise TokenOptionsError("auth: missing key data")
        return private, private
    if not (private or public):
        raise TokenOptionsError("auth: missing key data")
    signing_key = _load_private(_find_pem(private), method) if private else None
    verifying_key = _load_public(_find_pem(public), method) if public else None
    if signing_key is None:
        return None, verifying_key
    if verifying_key is not None and signing_key.public_key() != verifying_key:
        raise TokenOptionsError("auth: public and private keys don't match")
    return signing_key, signing_key.public_key()


def _find_pem(content: bytes) -> bytes:
    """Return the blocks of a key file, or else one that does not begin a line, such as one in quotes."""
    return normalize_pem(content) or normalize_pem(content[max(content.find(b"-----BEGIN"), 0) :])


def _load_private(pem: bytes, method: str) -> Any:
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    try:
        key = load_pem_private_key(pem, None)
    except (ValueError, TypeError) as error:
        raise TokenOptionsError(NO_PEM) from error
    _check_family(key.public_key(), method, "private")
    return key


def _load_public(pem: bytes, method: str) -> Any:
    from cryptography.hazmat.primitives.serialization import load_pem_public_key
    from cryptography.x509 import load_pem_x509_certificate

    try:
        is_certificate = b"BEGIN CERTIFICATE" in pem
        key = load_pem_x509_certificate(pem).public_key() if is_certificate else load_pem_public_key(pem)
    except ValueError as error:
        raise TokenOptionsError(NO_PEM) from error
    _check_family(key, method, "public")
    return key


def _check_family(public_key: object, method: str, half: str) -> None:
    """Raise TokenOptionsError if the key is not one for the method; `half` says which file it came from."""
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

    families: dict[str, tuple[str, type]] = {
        "ES": ("ECDSA", ec.EllipticCurvePublicKey),
        "Ed": ("Ed25519", ed25519.Ed25519PublicKey),
    }
    family, key_type = families.get(method[:2], ("RSA", rsa.RSAPublicKey))
    if not isinstance(public_key, key_type):
        raise TokenOptionsError(f"key is not a valid {family} {half} key")
