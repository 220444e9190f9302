"""A model of users and permissions, as simple as possible.

revision   grows with each change of users, roles and permissions, and when authentication is disabled
login      a user and the revision at which it logged in; an older one is refused
"""

from copy import copy, deepcopy
from typing import Final, NamedTuple

from etcdkit.state.request import proposal as kinds
from sim.workloads.requests import ALL_KEYS, READ_WRITE, AuthChange, Login

ROOT: Final = b"root"
USER: Final = b"u"
ROLE: Final = b"r"
# What makes authentication possible, in this order.
SETUP: Final = (
    AuthChange(kinds.AUTH_USER_ADD, ROOT),
    AuthChange(kinds.AUTH_ROLE_ADD, ROOT),
    AuthChange(kinds.AUTH_USER_GRANT_ROLE, ROOT, ROOT),
    AuthChange(kinds.AUTH_USER_ADD, USER, password=b"first"),
    AuthChange(kinds.AUTH_ROLE_ADD, ROLE),
    AuthChange(kinds.AUTH_USER_GRANT_ROLE, USER, ROLE),
)
AUTH_ERRORS: Final = ("UserEmpty", "AuthOldRevision", "PermissionDenied")


# Above all keys of a run.
_NO_END: Final = b"\xff"


class Use(NamedTuple):
    """A request reads or writes one key, or [key, end). A permission has the same form."""

    access: int
    key: bytes
    end: bytes = b""

    @property
    def limit(self) -> bytes:
        """The first key after it."""
        return _NO_END if self.end == ALL_KEYS else self.end or self.key + b"\0"


class AuthModel:
    """See the top of the file. Methods return the name of the error, or an empty text."""

    def __init__(self) -> None:
        self.is_enabled = False
        self.was_enabled = False
        self.revision = 1
        self._users: dict[bytes, set[bytes]] = {}  # user -> roles
        self._roles: dict[bytes, dict[tuple[bytes, bytes], int]] = {}  # role -> access by key and end
        self._passwords: dict[bytes, bytes] = {}  # by user; empty: it has none
        self._logins: set[tuple[bytes, bytes]] = set()  # user and password of each token so far
        self._enabled_revisions: set[int] = set()
        self._past: dict[int, AuthModel] = {}  # by revision
        self._remember()

    def _remember(self) -> None:
        past = self._past[self.revision] = copy(self)
        past._users, past._roles, past._passwords = deepcopy((self._users, self._roles, self._passwords))

    def get_past(self, revision: int, *, is_enabled: bool) -> AuthModel:
        past = copy(self._past[revision])
        past.is_enabled = is_enabled
        return past

    def is_root(self, login: Login) -> bool:
        return not self.is_enabled or ROOT in self._users.get(login[0], ())

    def check_past(self, revision: int, login: Login, uses: list[Use]) -> str:
        """Check for a member at this revision; 0 if its authentication was off."""
        if revision and revision not in self._enabled_revisions:
            return f"no answer: authentication was never on at revision {revision}"
        return self.get_past(revision, is_enabled=True).check(login, uses) if revision else ""

    def check(self, login: Login, uses: list[Use]) -> str:
        if not self.is_enabled or not uses:
            return ""
        user, revision = login
        if revision == 0:
            return "UserEmpty"
        if revision < self.revision:
            return "AuthOldRevision"
        roles = self._users.get(user)
        if roles is None:
            return "PermissionDenied"
        if ROOT in roles:
            return ""
        granted = [Use(access, *keys) for role in roles for keys, access in self._roles[role].items()]
        return "" if all(_is_covered(use, granted) for use in uses) else "PermissionDenied"

    def _check_admin(self, user: bytes) -> str:
        if not self.is_enabled or ROOT in self._users.get(user, ()):
            return ""
        if not user:
            return "UserEmpty"
        return "PermissionDenied" if user in self._users else "UserNotFound"

    # -- questions; `version` is the one that the member behaves as

    def answer(self, kind: int, name: bytes, asker: bytes, version: str) -> object:
        """Return the name of the error, or what the response has."""
        is_allowed = {
            kinds.AUTH_STATUS: version >= "3.7",
            kinds.AUTH_USER_GET: name == asker,
            kinds.AUTH_ROLE_GET: name in self._users.get(asker, ()),
        }
        if not is_allowed.get(kind) and (error := self._check_admin(asker)):
            return error
        if kind == kinds.AUTH_USER_GET:
            return sorted(self._users[name]) if name in self._users else "UserNotFound"
        if kind == kinds.AUTH_ROLE_GET:
            return self._describe_role(name, version) if name in self._roles else "RoleNotFound"
        if kind == kinds.AUTH_STATUS:
            return [self.is_enabled, self.revision]
        return sorted(self._users if kind == kinds.AUTH_USER_LIST else self._roles)

    def _describe_role(self, name: bytes, version: str) -> list[Use]:
        if name == ROOT and version >= "3.6":
            return [Use(READ_WRITE, b"", ALL_KEYS)]
        return [Use(access, *keys) for keys, access in sorted(self._roles[name].items())]

    def find_password(self, user: bytes) -> bytes | str:
        """Return the password with which the user can log in, or the name of the error."""
        if not self.is_enabled:
            return "AuthNotEnabled"
        return (self._passwords[user] or "NoPasswordUser") if user in self._users else "AuthFailed"

    def may_have_token(self, user: bytes) -> bool:
        return (user, self.find_password(user)) in self._logins

    # -- changes

    def change(self, request: AuthChange, login: Login) -> str:
        if request.kind == kinds.AUTHENTICATE:
            return self._log_in(request.name)
        error = self._check_admin(login[0]) or self._change(request)
        if self.revision not in self._past:
            self._remember()
        if self.is_enabled:
            self._enabled_revisions.add(self.revision)
        return error

    def _log_in(self, user: bytes) -> str:
        """The proposer has checked the password."""
        password = self.find_password(user)
        if isinstance(password, str):
            return "AuthFailed" if self.is_enabled else password
        self._logins.add((user, password))
        return ""

    def _change(self, request: AuthChange) -> str:
        kind, name, role = request.kind, request.name, request.role
        if kind == kinds.AUTH_ENABLE:
            if ROOT not in self._users:
                return "RootUserNotExist"
            if ROOT not in self._users[ROOT]:
                return "RootRoleNotExist"
            self.is_enabled = self.was_enabled = True
            return ""
        if kind == kinds.AUTH_DISABLE:
            self.revision += self.is_enabled
            self.is_enabled = False
            return ""
        if kind == kinds.AUTH_USER_ADD:
            if name in self._users or not name:
                return "UserAlreadyExist" if name else "UserEmpty"
            self._users[name], self._passwords[name] = set(), request.password
        elif kind == kinds.AUTH_USER_CHANGE_PASSWORD:
            if name not in self._users:
                return "UserNotFound"
            self._passwords[name] = self._passwords[name] and request.password
        elif kind == kinds.AUTH_ROLE_ADD:
            if name in self._roles or not name:
                return "RoleAlreadyExist" if name else "RoleEmpty"
            self._roles[name] = {}
        elif kind == kinds.AUTH_USER_GRANT_ROLE:
            if name not in self._users:
                return "UserNotFound"
            if role != ROOT and role not in self._roles:
                return "RoleNotFound"
            if role in self._users[name]:
                return ""
            self._users[name].add(role)
        elif kind in (kinds.AUTH_ROLE_GRANT_PERMISSION, kinds.AUTH_ROLE_REVOKE_PERMISSION):
            return self._change_permission(request)
        elif error := self._remove(request):
            return error
        self.revision += 1
        return ""

    def _remove(self, request: AuthChange) -> str:
        kind, name, role = request.kind, request.name, request.role
        if self.is_enabled and name == ROOT and (kind != kinds.AUTH_USER_REVOKE_ROLE or role == ROOT):
            return "InvalidAuthMgmt"
        if kind == kinds.AUTH_ROLE_DELETE:
            if self._roles.pop(name, None) is None:
                return "RoleNotFound"
            for roles in self._users.values():
                roles.discard(name)
        elif name not in self._users:
            return "UserNotFound"
        elif kind == kinds.AUTH_USER_DELETE:
            del self._users[name]
        elif role in self._users[name]:
            self._users[name].remove(role)
        else:
            return "RoleNotGranted"
        return ""

    def _change_permission(self, request: AuthChange) -> str:
        if request.kind == kinds.AUTH_ROLE_GRANT_PERMISSION:
            if not (request.key or request.end):
                return "PermissionNotGiven"
            if not b"" < request.key < Use(request.access, request.key, request.end).limit:
                return "InvalidAuthMgmt"
        granted = self._roles.get(request.role)
        if granted is None:
            return "RoleNotFound"
        if request.kind == kinds.AUTH_ROLE_GRANT_PERMISSION:
            granted[request.key, request.end] = request.access
        elif granted.pop((request.key, request.end), None) is None:
            return "PermissionNotGranted"
        self.revision += 1
        return ""


def _is_covered(use: Use, granted: list[Use]) -> bool:
    """A gap would begin at the first key, or where a permission ends."""
    fitting = [each for each in granted if each.access in (use.access, READ_WRITE)]
    starts = [use.key, *(each.limit for each in fitting if use.key < each.limit < use.limit)]
    return all(any(each.key <= start < each.limit for each in fitting) for start in starts)
