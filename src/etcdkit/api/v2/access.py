"""Authorization of v2 requests: finds a request's user, and checks its permissions.

    an Authorization header        the user with this name and password; no user if they are wrong
    --client-cert-auth, no header  the user with the common name of the certificate
    neither                        the role `guest` for keys; no permission for anything else

While authentication is off, every request is allowed. Users and roles of the v3 API are separate. So that a
cluster with v3 authentication is not open by default, `is_closed` may refuse all requests for keys, users and roles.

Only `log_in` waits. The checks read users and roles as they are at that moment, so a request repeats them after each
wait (see `server.requests.recheck`). One that arrived before authentication was enabled has not logged in. It gets 401
even with the right password, and its client must send it again.

Upstream: etcdserver/api/v2http/client_auth.go.
"""

import logging
from collections.abc import Callable
from typing import Final

from etcdkit.api.gateway.decode import decode_base64
from etcdkit.api.gateway.go_json import JsonError
from etcdkit.api.v2.auth_records import GUEST, ROOT, Role, User
from etcdkit.api.v2.auth_store import AuthStoreV2
from etcdkit.api.v2.exchange import Refusal
from etcdkit.api.v2.key_request import PREFIX
from etcdkit.api.v2.unauthorized import Unauthorized
from etcdkit.base.log import log_warn
from etcdkit.transport.http1.plain import HttpRequest

_READING: Final = ("GET", "HEAD")
_SCHEME: Final = "basic "
CLOSED_TEXT: Final = (
    "the v2 API is closed, because v3 authentication is on and does not protect it; "
    "to open it, start the member with --enable-v2=true"
)


class V2Access:
    """The authorization of one member. Each check takes the result of `log_in`, and raises Unauthorized."""

    def __init__(
        self, store: AuthStoreV2, log: logging.Logger, *, are_names_users: bool, is_closed: Callable[[], bool]
    ) -> None:
        """`are_names_users`: the common name of a client certificate is a user name."""
        self._store = store
        self._log = log
        self._are_names_users = are_names_users
        self._is_closed = is_closed

    @property
    def is_checked(self) -> bool:
        return self._store.is_enabled or self._is_closed()

    def check_root(self, request: HttpRequest, login: User | None) -> None:
        """Check that the request's user may change members, users and roles."""
        if self._store.is_enabled:
            user = self._find_user(request, login)
            if user is None or ROOT not in (user.roles or ()):
                raise Unauthorized

    def check_open(self) -> None:
        if self._is_closed():
            raise Unauthorized(CLOSED_TEXT)

    def check_key(self, request: HttpRequest, login: User | None, is_recursive: bool) -> None:
        """Check that the request's user may read or write its key, spelled as the client sent it."""
        if self._store.is_enabled and not self._may_use_key(request, login, is_recursive):
            raise Unauthorized
        self.check_open()

    def _may_use_key(self, request: HttpRequest, login: User | None, is_recursive: bool) -> bool:
        key, is_write = request.path.removeprefix(PREFIX), request.method not in _READING
        user = self._find_user(request, login)
        if user is not None:
            roles = [self._find_role(name) for name in user.roles or ()]
        elif request.headers.get(b"authorization"):
            return False
        else:
            # As in etcd, a guest's permission for a directory's name is enough for all that is in it.
            roles, is_recursive = [self._find_role(GUEST)], False
        return any(role.allows(key, is_write=is_write, is_recursive=is_recursive) for role in roles if role is not None)

    def _find_user(self, request: HttpRequest, login: User | None) -> User | None:
        user = None
        if login is not None:
            user = self._find_stored(login.name)
            if user is not None and user.password != login.password:
                return None
        elif self._are_names_users and request.common_name and not request.headers.get(b"authorization"):
            user = self._find_stored(request.common_name)
        if user is not None:
            request.username = user.name
        return user

    async def log_in(self, request: HttpRequest) -> User | None:
        """Return the user of the Authorization header. Raise EtcdError if no password can be compared at present."""
        header = request.headers.get(b"authorization", b"").decode("latin-1")
        if not header or not self._store.is_enabled:
            return None
        name, colon, password = _read_credentials(header).partition(b":")
        if not colon:
            log_warn(self._log, "malformed basic auth encoding")
            return None
        user: User | None = None
        # Again if the hash changes meanwhile: the same password may have been set once more.
        while (stored := self._find_stored(name.decode("utf-8", "surrogateescape"))) is not None:
            if user is not None and user.password == stored.password:
                return stored
            user = stored
            if not await self._store.matches(user, password):
                log_warn(self._log, "incorrect password", user_name=user.name)
                return None
        return None

    def _find_stored(self, name: str) -> User | None:
        try:
            return self._store.get_user(name)
        except Refusal:
            return None

    def _find_role(self, name: str) -> Role | None:
        try:
            return self._store.get_role(name)
        except Refusal:
            return None


def claimed_name(request: HttpRequest) -> bytes:
    """Return the name in the Authorization header. Without a colon there is none: all of it may be a secret."""
    name, colon, _ = _read_credentials(request.headers.get(b"authorization", b"").decode("latin-1")).partition(b":")
    return name if colon else b""


def _read_credentials(header: str) -> bytes:
    """Return `name:password`, or nothing if the header is not valid."""
    if header[: len(_SCHEME)].lower() != _SCHEME:
        return b""
    try:
        return decode_base64(header[len(_SCHEME) :])
    except JsonError:
        return b""
