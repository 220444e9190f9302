"""JSON Web Tokens: signed, so each member can check them without stored state.

    claims     username, revision, exp; and stamp and cluster, which upstream ignores
    families   HS (a secret: any bytes), RS, PS, ES and EdDSA (key pairs; with only the public key a member verifies)

The algorithm is the configured one, whatever the token names. A token is valid until it expires or until its user's
password changes (see `passwords`). For keys, its auth revision is too old once any user, role or permission changes.
A restore gives the cluster a new ID, which ends the tokens of the old one.

Upstream: server/auth/jwt.go.
"""

import hashlib
import json
import logging
import warnings
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from etcdkit.base.errors import EtcdError, unexpected
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.state.request.auth_info import AuthInfo

# To check a signature takes 0.1 ms, so verified tokens are cached. Each takes about 500 bytes.
VERIFIED_MAX: Final = 1024


class VerifyOnly(EtcdError):
    """This member has no private key. The client gets etcd's raw text."""

    text = "auth: token signing attempted with verify-only key"


class _Verified(NamedTuple):
    auth_info: AuthInfo
    expires_at: float
    stamp: str | None


class JwtTokens:
    """Creates and verifies JSON Web Tokens."""

    def __init__(
        self,
        *,
        algorithm: str,
        signing_key: Any,
        verifying_key: Any,
        ttl_seconds: float,
        wall_seconds: Callable[[], float],
        log: logging.Logger,
        checks_issue_time: bool = True,
        cluster_id: int = 0,
    ) -> None:
        """`signing_key` is None if there is only a public key."""
        import jwt  # a quarter of the start-up time, and few members need it

        self._jwt = jwt
        self._signatures = _make_signatures(algorithm)
        self._algorithm = algorithm
        self._signing_key = signing_key
        self._verifying_key = verifying_key
        self._ttl_seconds = ttl_seconds
        self._wall_seconds = wall_seconds
        self._log = log
        self._checks_issue_time = checks_issue_time
        self._cluster = format_id(cluster_id)
        self._verified: dict[bytes, _Verified] = {}  # by token

    def make_prefix(self) -> bytes:
        return b""

    def assign(self, username: bytes, revision: int, prefix: bytes, index: int, stamp: str = "") -> bytes:
        if self._signing_key is None:
            raise VerifyOnly
        try:
            return self._sign(username, revision, stamp)
        except Exception as error:  # this runs while an entry is applied: only the login may fail
            log_warn(self._log, "failed to sign a JWT token", user_name=username, revision=revision, error=str(error))
            raise unexpected(error) from error

    def check_key(self) -> None:
        """Raise the library's error if the private key cannot sign with the algorithm."""
        if self._signing_key is not None:
            self._sign(b"", 0, "")

    def _sign(self, username: bytes, revision: int, stamp: str) -> bytes:
        claims = {
            "username": username.decode(errors="replace"),
            "revision": revision,
            "exp": int(self._wall_seconds() + self._ttl_seconds),
        }
        if stamp:
            claims |= {"stamp": stamp, "cluster": self._cluster}
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # short secrets: it is the operator's choice, as in etcd
            payload = json.dumps(claims, separators=(",", ":")).encode()
            token: str = self._signatures.encode(payload, self._signing_key, algorithm=self._algorithm)
        return token.encode()

    def find(self, token: bytes, revision: int) -> AuthInfo | None:
        """The auth revision of the result is the one in the token."""
        found = self._verified.get(token) or self._verify(token)
        if found is None:
            return None
        return found.auth_info if self._wall_seconds() < found.expires_at else None

    def carry_over(self, auth_info: AuthInfo, revision: int) -> AuthInfo:
        return auth_info

    def find_stamp(self, token: bytes) -> str | None:
        found = self._verified.get(token) or self._verify(token)
        return None if found is None else found.stamp

    def _verify(self, token: bytes) -> _Verified | None:
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")
                self._signatures.decode(token, self._verifying_key, algorithms=[self._algorithm])
            # The signature is right. This reads the claims, and checks their times only.
            claims = self._jwt.decode(
                token,
                options={
                    "verify_signature": False,
                    "verify_exp": True,
                    "verify_nbf": True,
                    "verify_iat": self._checks_issue_time,
                },
            )
        except (self._jwt.PyJWTError, ValueError) as error:  # never log the token: it grants access like a password
            log_warn(self._log, "failed to parse a JWT token", error=str(error))
            return None
        username, revision = claims.get("username"), claims.get("revision")
        if not isinstance(username, str):
            log_warn(self._log, "failed to obtain user claims from jwt token")
            return None
        if isinstance(revision, bool) or not isinstance(revision, int | float):
            log_warn(self._log, "failed to obtain revision claims from jwt token")
            return None
        # A token of the user's own signer has no stamp, and may have a claim of this name for another purpose.
        if "stamp" in claims and claims.get("cluster", self._cluster) != self._cluster:
            log_warn(self._log, "a JWT token is from another cluster, or from before a restore")
            return None
        return self._remember(token, username, revision, claims)

    def _remember(self, token: bytes, username: str, revision: float, claims: dict[str, Any]) -> _Verified | None:
        try:
            auth_info = AuthInfo(username.encode(), max(0, int(revision)))
        except ValueError, OverflowError:  # a lone surrogate; an infinite revision
            return None
        if len(self._verified) >= VERIFIED_MAX:
            self._verified.clear()
        expires, stamp = claims.get("exp"), claims.get("stamp")
        expires_at = float(expires) if isinstance(expires, int | float) else float("inf")
        found = self._verified[token] = _Verified(auth_info, expires_at, stamp if isinstance(stamp, str) else None)
        return found

    def pending_index(self, token: bytes) -> int:
        return 0

    def forget_user(self, username: bytes) -> None:
        """Nothing is stored; `AuthStore.find_token` refuses them."""

    def clear(self) -> None:
        """Nothing is stored; a change of the auth revision invalidates the tokens."""

    def note_applied_until(self, moment: float) -> None:
        """Each token has its own time."""


def _make_signatures(algorithm: str) -> Any:
    """Return PyJWT's signer for this algorithm alone."""
    from jwt import PyJWS
    from jwt.algorithms import HMACAlgorithm

    class AnySecret(HMACAlgorithm):
        """PyJWT refuses a secret that looks like a key, because a token may name another algorithm. Here it cannot."""

        def prepare_key(self, key: str | bytes) -> bytes:
            assert isinstance(key, bytes)
            return key

    signatures = PyJWS(algorithms=[algorithm])
    if algorithm.startswith("HS"):
        signatures.unregister_algorithm(algorithm)
        signatures.register_algorithm(algorithm, AnySecret(getattr(hashlib, f"sha{algorithm[2:]}")))
    return signatures
