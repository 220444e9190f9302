"""The auth store: authentication on or off, users, roles, permissions and tokens.

    apply(kind, request, auth_info, index)   an entry about users and roles; most need root while authentication is on
    check_read, check_write, check_admin  raise EtcdError if the caller lacks permission; if it is off, all may

Rules
  * Every change of users, roles and permissions increases the auth revision by one. A caller has the revision at which
    its token was checked. If that is an older one, the request is refused, because permissions may have changed.
  * The result of a check depends on the log alone: the same entry has the same result on every member. Tokens are in
    this member's memory only, and nothing that is written depends on them.
  * The permissions of a user are cached until that user, or one of its roles, changes.

The rules are those of 3.5.33. 3.5.1 does not have the following ones, which matters if such a member is in the cluster:
  * nested transactions, and the lease and prev_kv of puts in transactions, are checked like those outside
    (CVE-2026-33343, CVE-2026-44283);
  * root may use any lease, whatever the revision of the token;
  * an empty range is no permission (InvalidAuthMgmt);
  * more requests need a login, or root: see api/v3/interceptors/auth.py (CVE-2026-33413).

Upstream: server/auth/store.go.
"""

from collections.abc import Callable
from typing import Any, Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.errors import (
    AuthFailed,
    AuthNotEnabled,
    AuthOldRevision,
    EtcdError,
    InvalidAuthMgmt,
    PermissionDenied,
    RootRoleNotExist,
    RootUserNotExist,
    UserEmpty,
)
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import auth_pb2, rpc_pb2
from etcdkit.state.auth.grants import ROOT, Grants
from etcdkit.state.auth.management import AuthManagement, NoPasswordUser
from etcdkit.state.auth.open_streams import OpenStreams
from etcdkit.state.auth.passwords import CurrentPasswords, make_stamp
from etcdkit.state.auth.records import AuthRecords
from etcdkit.state.auth.text_fields import check_text_fields
from etcdkit.state.auth.tokens import NoTokens, Tokens
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo
from etcdkit.storage.backend.bucket_store import BucketStore

# Users may read their own record and their own roles: `_describe_user` and `_describe_role` check that.
_FOR_USERS_TOO: Final = frozenset({kinds.AUTHENTICATE, kinds.AUTH_USER_GET, kinds.AUTH_ROLE_GET})
# Above every index of the log.
_UNKNOWN_INDEX: Final = 1 << 64


class AuthStore:
    """Authentication and permissions of the cluster, as this member knows them."""

    def __init__(self, backend: BucketStore, tokens: Tokens | None = None, behavior: Behavior = V3_5) -> None:
        """Members may differ in `behavior`, so it decides only the answers to requests that change nothing."""
        self._behavior = behavior
        self._records = AuthRecords(backend)
        self._management = AuthManagement(self._records)
        self.tokens = NoTokens() if tokens is None else tokens
        self._passwords = CurrentPasswords(self._records, self.tokens)
        self.is_enabled = False
        self.revision = 0  # Invariant: as in the backend.
        self._grants: dict[bytes, Grants] = {}  # by user name
        self._own_auth_info = NO_AUTH_INFO
        self.open_streams = OpenStreams()
        self.on_switch: Callable[[], None] = _do_nothing  # called when authentication is turned on or off
        self.recover()

    def recover(self) -> None:
        """Read the state from the backend: at the start, and after it was replaced."""
        was_enabled = self.is_enabled
        self.is_enabled = self._records.is_enabled()
        self.revision = self._records.revision()
        self._forget()
        self._reload_passwords()
        if self.is_enabled != was_enabled:
            self.tokens.clear()
            self.on_switch()

    def _reload_passwords(self) -> None:
        # Offline repairs have no tokens, and must not fail at a user's damaged record.
        if self.is_enabled and not isinstance(self.tokens, NoTokens):
            self._passwords.reload(self.revision)

    def _forget(self) -> None:
        self._grants.clear()
        self._own_auth_info = AuthInfo(ROOT, self.revision)

    def _forget_user(self, name: bytes) -> None:
        self._grants.pop(name, None)

    def _forget_role(self, role: bytes) -> None:
        self._grants = {name: grants for name, grants in self._grants.items() if role not in grants.roles}

    @property
    def own_auth_info(self) -> AuthInfo | None:
        """The auth info for this member's own proposals: root. None while authentication is off."""
        return self._own_auth_info if self.is_enabled else None

    # -- checks

    def check_read(self, auth_info: AuthInfo, key: bytes, range_end: bytes) -> None:
        """Raise UserEmpty, AuthOldRevision or PermissionDenied."""
        if self.is_enabled and not self.grants_of(auth_info).allow_read(key, range_end):
            raise PermissionDenied

    def check_write(self, auth_info: AuthInfo, key: bytes, range_end: bytes) -> None:
        """Raise as `check_read`."""
        if self.is_enabled and not self.grants_of(auth_info).allow_write(key, range_end):
            raise PermissionDenied

    def grants_of(self, auth_info: AuthInfo) -> Grants:
        """Return the caller's permissions. Raise as `check_read`."""
        if auth_info.revision == 0:
            raise UserEmpty
        if auth_info.revision < self.revision:
            raise AuthOldRevision
        return self._grants.get(auth_info.username) or self.get_grants(auth_info.username)

    def get_grants(self, username: bytes) -> Grants:
        """Return a user's permissions: the same object until they may have changed. Raise PermissionDenied."""
        grants = self._grants.get(username)
        if grants is None:
            grants = self._grants[username] = self._work_out(username)
        return grants

    def _work_out(self, username: bytes) -> Grants:
        user = self._records.find_user(username)
        if user is None:
            raise PermissionDenied
        roles = [self._records.find_role(name) for name in user.roles]
        permissions = [permission for role in roles if role is not None for permission in role.keyPermission]
        return Grants(roles=user.roles, permissions=permissions)

    def check_admin(self, auth_info: AuthInfo) -> None:
        """Raise UserEmpty, UserNotFound or PermissionDenied unless it is root. The revision does not matter here."""
        if not self.is_enabled:
            return
        if not auth_info.username:
            raise UserEmpty
        grants = self._grants.get(auth_info.username)
        is_root = ROOT in self._records.get_user(auth_info.username).roles if grants is None else grants.is_root
        if not is_root:
            raise PermissionDenied

    def is_admin(self, auth_info: AuthInfo) -> bool:
        try:
            self.check_admin(auth_info)
        except EtcdError:
            return False
        return True

    # -- passwords

    def find_token(self, token: bytes) -> AuthInfo | None:
        """Return the user of a token; None if it is unknown or has ended. Apply must not use it: members may differ."""
        auth_info = self.tokens.find(token, self.revision)
        if auth_info is None or (auth_info.revision >= self.revision and self.tokens.find_stamp(token) is None):
            return auth_info
        is_current = auth_info.revision <= self.revision and self._passwords.is_current(token, auth_info)
        return auth_info if is_current else None

    def pending_index(self, token: bytes) -> int:
        """Return the index that must be applied before an unknown token is invalid; 0: it is invalid already."""
        if self.tokens.find_stamp(token) is None:
            return self.tokens.pending_index(token)
        # A JWT with a later revision: this member lags, or a restore has taken that revision back.
        auth_info = self.tokens.find(token, self.revision)
        return _UNKNOWN_INDEX if auth_info is not None and auth_info.revision > self.revision else 0

    def find_token_again(self, token: bytes, earlier: AuthInfo) -> AuthInfo | None:
        """As `find_token`, which has returned `earlier` before a wait. The token may have expired since then."""
        auth_info = self.find_token(token)
        if auth_info is None and self._passwords.is_current(token, earlier):
            return self.tokens.carry_over(earlier, self.revision)
        return auth_info

    def find_password_stamp(self, username: bytes) -> str | None:
        """Return a name for the user's current password, while authentication is on."""
        return self._passwords.find_stamp(username)

    def password_hash(self, username: bytes) -> bytes:
        """Return the bcrypt hash to compare with. Raise AuthNotEnabled, AuthFailed or NoPasswordUser."""
        if not self.is_enabled:
            raise AuthNotEnabled
        user = self._records.find_user(username)
        if user is None:
            raise AuthFailed
        if user.options.no_password:
            raise NoPasswordUser
        return user.password

    def check_proposal(self, request: Any) -> None:
        """Raise EtcdError if an upstream member of our version could not read the request in the log."""
        if self._behavior.needs_utf8_names:
            check_text_fields(request, self._records)

    def check_grant(self, request: Any, *, is_order_known: bool) -> None:
        """Raise EtcdError if a grant would leave a wider permission for the same range in place."""
        self._management.check_grant(request, is_order_known=is_order_known)

    # -- apply

    def apply(self, kind: int, request: Any, auth_info: AuthInfo = NO_AUTH_INFO, index: int = 0) -> bytes:
        """Apply the entry at `index`; return the response without its header. Raise the same EtcdError on every member.

        AUTHENTICATE may fail on this member only: it changes nothing that is written.
        """
        is_public = kind == kinds.AUTH_STATUS and self._behavior.is_auth_status_public
        if kind not in _FOR_USERS_TOO and not is_public:
            self.check_admin(auth_info)
        if kind in _QUESTIONS:
            return self._answer(kind, request, auth_info)
        if kind == kinds.AUTHENTICATE:
            return self._authenticate(request, index)
        if kind == kinds.AUTH_ENABLE:
            self._enable()
        elif kind == kinds.AUTH_DISABLE:
            self._disable()
        elif self._change(kind, request):
            self._count_change()
        return b""

    def _enable(self) -> None:
        if self.is_enabled:
            return
        root = self._records.find_user(ROOT)
        if root is None:
            raise RootUserNotExist
        if ROOT not in root.roles:
            raise RootRoleNotExist
        self._records.put_enabled(enabled=True)
        self.is_enabled = True
        self._forget()
        self._reload_passwords()
        self.on_switch()

    def _disable(self) -> None:
        if not self.is_enabled:
            return
        self._records.put_enabled(enabled=False)
        self.is_enabled = False
        self.tokens.clear()
        self._count_change()
        self.on_switch()

    def _change(self, kind: int, request: Any) -> bool:
        """Return whether anything changed."""
        management = self._management
        if kind == kinds.AUTH_USER_ADD:
            management.add_user(request)
            self._passwords.add(request.name, self.revision + 1)
        elif kind == kinds.AUTH_USER_DELETE:
            self._refuse_while_enabled(request.name == ROOT)
            management.delete_user(request.name)
            self._forget_user(request.name)
            self._passwords.remove(request.name)
        elif kind == kinds.AUTH_USER_CHANGE_PASSWORD:
            management.change_password(request)
            self._passwords.remove(request.name)
            self._passwords.add(request.name, self.revision + 1)
        elif kind == kinds.AUTH_USER_GRANT_ROLE:
            self._forget_user(request.user)
            return management.grant_role(request.user, request.role)
        elif kind == kinds.AUTH_USER_REVOKE_ROLE:
            self._refuse_while_enabled(request.name == ROOT and request.role == ROOT)
            management.revoke_role(request.name, request.role)
            self._forget_user(request.name)
        elif kind == kinds.AUTH_ROLE_ADD:
            management.add_role(request.name)
        elif kind == kinds.AUTH_ROLE_DELETE:
            self._refuse_while_enabled(request.role == ROOT)
            management.delete_role(request.role)
            self._forget_role(request.role)
        elif kind == kinds.AUTH_ROLE_GRANT_PERMISSION:
            management.grant_permission(request)
            self._forget_role(request.name)
        elif kind == kinds.AUTH_ROLE_REVOKE_PERMISSION:
            management.revoke_permission(request)
            self._forget_role(request.role)
        else:
            raise InvariantError(f"a request of kind {kind} is none about authentication")
        return True

    def _refuse_while_enabled(self, would_lock_out: bool) -> None:
        if self.is_enabled and would_lock_out:
            raise InvalidAuthMgmt

    def _count_change(self) -> None:
        self.revision += 1
        self._records.put_revision(self.revision)
        self._own_auth_info = AuthInfo(ROOT, self.revision)

    def _authenticate(self, request: Any, index: int) -> bytes:
        """Create a token. The proposing member has already checked the password."""
        if not self.is_enabled:
            raise AuthNotEnabled
        user = self._records.find_user(request.name)
        if user is None or user.options.no_password:
            raise AuthFailed
        token = self.tokens.assign(request.name, self.revision, request.simple_token, index, make_stamp(user.password))
        return rpc_pb2.AuthenticateResponse(token=token).SerializeToString()

    # -- requests that only read

    def _answer(self, kind: int, request: Any, auth_info: AuthInfo) -> bytes:
        if kind == kinds.AUTH_USER_GET:
            return self._describe_user(request.name, auth_info)
        if kind == kinds.AUTH_ROLE_GET:
            return self._describe_role(request.role, auth_info)
        if kind == kinds.AUTH_USER_LIST:
            users = rpc_pb2.AuthUserListResponse(users=[user.name for user in self._records.users()])
            return users.SerializeToString()
        if kind == kinds.AUTH_ROLE_LIST:
            roles = rpc_pb2.AuthRoleListResponse(roles=[role.name for role in self._records.roles()])
            return roles.SerializeToString()
        status = rpc_pb2.AuthStatusResponse(enabled=self.is_enabled, authRevision=self.revision)
        return status.SerializeToString()

    def _describe_user(self, name: bytes, auth_info: AuthInfo) -> bytes:
        if name != auth_info.username:
            self.check_admin(auth_info)
        return rpc_pb2.AuthUserGetResponse(roles=self._records.get_user(name).roles).SerializeToString()

    def _describe_role(self, name: bytes, auth_info: AuthInfo) -> bytes:
        if not self._has_role(auth_info.username, name):
            self.check_admin(auth_info)
        granted = list(self._records.get_role(name).keyPermission)
        if name == ROOT and self._behavior.shows_root_permission:
            granted = [auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, range_end=b"\0")]
        return rpc_pb2.AuthRoleGetResponse(perm=granted).SerializeToString()

    def _has_role(self, username: bytes, role: bytes) -> bool:
        user: auth_pb2.User | None = self._records.find_user(username)
        return user is not None and role in user.roles


_QUESTIONS: Final = frozenset(
    {
        kinds.AUTH_STATUS,
        kinds.AUTH_USER_GET,
        kinds.AUTH_USER_LIST,
        kinds.AUTH_ROLE_GET,
        kinds.AUTH_ROLE_LIST,
    }
)


def _do_nothing() -> None:
    """The default of `on_switch`."""
