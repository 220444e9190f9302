"""Finds the user of a call, by its token or by the certificate of its connection.

    metadata `token`, else `authorization`, with or without `Bearer `  ->  the user of the token, or an invalid token
    no token                                                           ->  the certificate's common name, or no user

A certificate counts only without a token, and never for calls of the JSON gateway, because etcd's gateway calls with a
certificate of its own (CVE-2018-16886).

Upstream: authStore.AuthInfoFromCtx.
"""

import hashlib
import logging
from collections.abc import Callable, Iterable
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.state.auth import AuthStore
from etcdkit.state.request.auth_info import INVALID_TOKEN, NO_AUTH_INFO, AuthInfo
from etcdkit.transport.grpc.call import Call

# The last one is the dashboard's.
TOKEN_HEADERS: Final = frozenset((b"token", b"authorization", b"x-etcd-token"))

# Returns the common name in the verified client certificate of a call's connection, if common names are users; else
# None.
type CommonName = Callable[[Call], bytes | None]


def no_common_name(call: Call) -> bytes | None:
    """Return None: for servers without client certificates."""
    return None


class Authenticator:
    """Finds the user of a call, while authentication is on."""

    def __init__(self, auth: AuthStore, log: logging.Logger, common_name: CommonName = no_common_name) -> None:
        self._auth = auth
        self._log = log
        self._common_name = common_name

    def identify(self, call: Call) -> AuthInfo:
        """Return the call's user at the current auth revision."""
        auth_info = self.find(call)
        return self.refuse_token(call) if auth_info is None else auth_info

    def identify_again(self, call: Call, earlier: AuthInfo) -> AuthInfo:
        """As `identify`, after a wait. A token that has only expired meanwhile still counts."""
        token = token_of(call)
        if token is None:
            return self._by_certificate(call)
        auth_info = self._auth.find_token_again(token, earlier)
        return self.refuse_token(call) if auth_info is None else auth_info

    def find(self, call: Call) -> AuthInfo | None:
        """Return the call's user; None for an unknown token, or one that is not applied here yet (pending_index)."""
        token = token_of(call)
        return self._by_certificate(call) if token is None else self._auth.find_token(token)

    def lacks_token(self, headers: Iterable[tuple[bytes, bytes]]) -> bool:
        """Return whether authentication is on, and the head of a gRPC or HTTP request has no valid token."""
        if not self._auth.is_enabled:
            return False
        # One value for each name, because a check may verify a signature.
        tokens = {name: value for name, value in headers if name.removeprefix(b"grpc-metadata-") in TOKEN_HEADERS}
        for token in tokens.values():
            if self._auth.find_token(token.removeprefix(b"Bearer ")) is not None:
                return False
        return True

    def refuse_token(self, call: Call) -> AuthInfo:
        """Log that a call's token is invalid, and return the value for such calls."""
        # Not the token itself, because it grants access like a password.
        fingerprint = hashlib.sha256(token_of(call) or b"").hexdigest()[:12]
        log_warn(self._log, "invalid auth token", token_fingerprint=fingerprint)
        return INVALID_TOKEN

    def pending_index(self, call: Call) -> int:
        """Return the index that must be applied before an unknown token is invalid; 0: it is invalid already."""
        token = token_of(call)
        return 0 if token is None else self._auth.pending_index(token)

    def _by_certificate(self, call: Call) -> AuthInfo:
        name = self._common_name(call)
        if name is None or call.metadata(b"grpcgateway-accept") is not None:
            return NO_AUTH_INFO
        return AuthInfo(name, self._auth.revision)


def token_of(call: Call) -> bytes | None:
    token = call.metadata(b"token")
    if token is None:
        token = call.metadata(b"authorization")
    return None if token is None else token.removeprefix(b"Bearer ")
