"""Storage for users and roles of the v2 API, in the same place of the v2 store as in etcd.

    /2/enabled    true or false        /2/users/<name>    /2/roles/<name>    JSON

They are read from this member's tree, and written through the raft log. The role `root` is never stored: it has all
permissions. `guest` is the role of requests without a user.

The directories are created before the first write, and are never removed.

Upstream: etcdserver/api/v2auth.
"""

import logging
from typing import Final

from etcdkit.api.v2.auth_records import (
    GUEST,
    ROOT,
    PermissionsV2,
    Role,
    User,
    auth_refusal,
    change_role,
    change_roles,
    encode_role,
    encode_user,
    everything,
    read_role,
    read_user,
)
from etcdkit.api.v2.exchange import Refusal
from etcdkit.base.log import log_info
from etcdkit.server.requests.password_hashing import PasswordHasher
from etcdkit.server.requests.recheck import Recheck
from etcdkit.server.requests.v2_keys import V2Keys
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.v2store import V2Error, V2Event, V2Store
from etcdkit.state.v2store import errors as codes
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.state.v2store.user_content import AUTH_ENABLED, AUTH_NAMESPACE

USERS: Final = f"{AUTH_NAMESPACE}/users/"
ROLES: Final = f"{AUTH_NAMESPACE}/roles/"


class AuthStoreV2:
    """The users and roles of one member. Methods that change them raise Refusal, EtcdError and V2Error."""

    def __init__(
        self, keys: V2Keys, v2store: V2Store, passwords: PasswordHasher, log: logging.Logger, recheck: Recheck
    ) -> None:
        self._keys = keys
        self._v2store = v2store
        self._passwords = passwords
        self._log = log
        self._created: set[str] = set()  # the paths that `_ensure_directories` has seen; shared with all views
        self._recheck = recheck

    def guarded_by(self, recheck: Recheck) -> AuthStoreV2:
        """Return a view for one request. A change takes several proposals, and each one needs the permission."""
        view = AuthStoreV2(self._keys, self._v2store, self._passwords, self._log, recheck)
        view._created = self._created
        return view

    @property
    def is_enabled(self) -> bool:
        # Checked for each request to a key; usually the directory does not exist.
        is_there = AUTH_NAMESPACE[1:] in (self._v2store.root.children or ())
        return is_there and self._v2store.find_value(AUTH_ENABLED) == "true"

    async def enable(self) -> None:
        if self.is_enabled:
            raise auth_refusal(409, "already enabled")
        try:
            await self._get_latest_user(ROOT)
        except Refusal:
            raise auth_refusal(409, "No root user available, please create one") from None
        try:
            await self._get_latest_role(GUEST)
        except Refusal:
            log_info(self._log, "no guest role access found; creating default", role_name=GUEST)
            await self.create_role(Role(GUEST, PermissionsV2([], [])))  # upstream grants it all keys
        await self._put(AUTH_ENABLED, "true", exists=True)
        log_info(self._log, "enabled auth")

    async def disable(self) -> None:
        if not self.is_enabled:
            raise auth_refusal(409, "already disabled")
        await self._put(AUTH_ENABLED, "false", exists=True)
        log_info(self._log, "disabled auth")

    # ---- users

    def list_users(self) -> list[str]:
        return self._list(USERS)

    def get_user(self, name: str) -> User:
        """Return a user as stored on this member. Raise Refusal."""
        return _read_user(name, self._read(USERS, name))

    async def matches(self, user: User, password: bytes) -> bool:
        """Return whether the password is right. Takes a tenth of a second of CPU time. Raise EtcdError."""
        return await self._passwords.matches(password, user.password.encode("utf-8", "replace"))

    async def create_or_change_user(self, user: User) -> tuple[User, bool]:
        """Return the user after the change, and whether it is new."""
        try:
            await self._get_latest_user(user.name)
        except Refusal:
            return await self.create_user(user), True
        return await self.change_user(user), False

    async def create_user(self, user: User) -> User:
        if user.name == ROOT:
            _attach_root_role(user)
        if not user.password:
            raise auth_refusal(400, f"Cannot create user {user.name} with an empty password")
        user.password = await self._hash(user.password)
        try:
            await self._put(USERS + user.name, encode_user(user), exists=False)
        except V2Error as error:
            raise _reword(error, codes.NODE_EXIST, 409, f"User {user.name} already exists.") from None
        log_info(self._log, "created a user", user_name=user.name)
        return user

    async def change_user(self, change: User) -> User:
        """Change the password and the roles, as far as `change` contains them."""
        old = await self._get_latest_user(change.name)
        password = await self._hash(change.password) if change.password else old.password
        new = User(old.name, password, change_roles(old, change))
        if new == old:
            raise auth_refusal(400, "User not updated. Use grant/revoke/password to update the user.")
        await self._put(USERS + new.name, encode_user(new), exists=True)
        log_info(self._log, "updated a user", user_name=new.name)
        return new

    async def delete_user(self, name: str) -> None:
        if self.is_enabled and name == ROOT:
            raise auth_refusal(403, "Cannot delete root user while auth is enabled.")
        try:
            await self._delete(USERS + name)
        except V2Error as error:
            raise _reword(error, codes.KEY_NOT_FOUND, 404, f"User {name} does not exist") from None
        log_info(self._log, "deleted a user", user_name=name)

    async def _hash(self, password: str) -> str:
        return (await self._passwords.hash(password.encode("utf-8", "replace"))).decode()

    async def _get_latest_user(self, name: str) -> User:
        return _read_user(name, await self._read_latest(USERS + name))

    # ---- roles

    def list_roles(self) -> list[str]:
        return sorted([ROOT, *self._list(ROLES)])

    def get_role(self, name: str) -> Role:
        """Return a role as stored on this member. Raise Refusal."""
        if name == ROOT:
            return Role(ROOT, everything())
        return _read_role(name, self._read(ROLES, name))

    async def create_role(self, role: Role) -> None:
        _check_changeable(role.name)
        try:
            await self._put(ROLES + role.name, encode_role(role), exists=False)
        except V2Error as error:
            raise _reword(error, codes.NODE_EXIST, 409, f"Role {role.name} already exists.") from None
        log_info(self._log, "created a new role", role_name=role.name)

    async def change_role(self, change: Role) -> Role:
        """Grant and revoke permissions; return the role afterwards."""
        _check_changeable(change.name)
        old = await self._get_latest_role(change.name)
        new = change_role(old, change)
        if new == old and new.name != GUEST:  # scripts for upstream begin by revoking the keys of guests
            raise auth_refusal(400, "Role not updated. Use grant/revoke to update the role.")
        await self._put(ROLES + new.name, encode_role(new), exists=True)
        log_info(self._log, "updated a new role", role_name=new.name)
        return new

    async def delete_role(self, name: str) -> None:
        _check_changeable(name)
        try:
            await self._delete(ROLES + name)
        except V2Error as error:
            raise _reword(error, codes.KEY_NOT_FOUND, 404, f"Role {name} doesn't exist.") from None
        log_info(self._log, "delete a new role", role_name=name)

    async def _get_latest_role(self, name: str) -> Role:
        return _read_role(name, await self._read_latest(ROLES + name))

    # ---- the tree

    def _list(self, directory: str) -> list[str]:
        try:
            event = self._keys.get(directory, recursive=False)
        except V2Error:  # nothing has been stored yet
            return []
        return sorted(node.key.rpartition("/")[2] for node in event.node.nodes or ())

    def _read(self, directory: str, name: str) -> str | None:
        """Return the stored value of a name, or None.

        The name may come from any client, for example in a login. If it were a path, it could point to a key that
        others may write.
        """
        if "/" in name or name in ("", ".", ".."):
            return None
        try:
            return self._keys.get(directory + name, recursive=False).node.value
        except V2Error:
            return None

    async def _read_latest(self, path: str) -> str | None:
        """Return the stored value, after all writes that were made before this call, or None."""
        try:
            return (await self._ask(RequestV2("QGET", path))).node.value
        except V2Error:
            return None

    async def _put(self, path: str, value: str, *, exists: bool) -> None:
        await self._ensure_directories()
        await self._ask(_put_request(path, value, exists=exists))

    async def _delete(self, path: str) -> None:
        await self._ensure_directories()
        request = RequestV2("DELETE", path)
        request.prev_exist = True
        await self._ask(request)

    async def _ensure_directories(self) -> None:
        for path in (AUTH_NAMESPACE, USERS, ROLES, AUTH_ENABLED):
            if path in self._created:
                continue
            request = _put_request(path, "false" if path == AUTH_ENABLED else "", exists=False)
            request.is_dir = path != AUTH_ENABLED
            try:
                await self._ask(request)
            except V2Error as error:
                if error.code != codes.NODE_EXIST:
                    raise
            self._created.add(path)

    async def _ask(self, request: RequestV2) -> V2Event:
        """Send a request through the raft log. Raise V2Error, EtcdError."""
        answer = await self._keys.call(request, self._recheck)
        assert isinstance(answer, V2Answer) and answer.outcome is not None
        if isinstance(answer.outcome, V2Error):
            raise answer.outcome
        return answer.outcome


def _put_request(path: str, value: str, *, exists: bool) -> RequestV2:
    request = RequestV2("PUT", path, value)
    request.prev_exist = exists
    return request


def _read_user(name: str, text: str | None) -> User:
    if text is None:
        raise auth_refusal(404, f"User {name} does not exist.")
    user = read_user(text)
    if user.name == ROOT:
        _attach_root_role(user)
    return user


def _attach_root_role(user: User) -> None:
    if ROOT not in (user.roles or ()):
        user.roles = [*(user.roles or ()), ROOT]


def _read_role(name: str, text: str | None) -> Role:
    if text is None:
        raise auth_refusal(404, f"Role {name} does not exist.")
    return read_role(text)


def _check_changeable(role_name: str) -> None:
    if role_name == ROOT:
        raise auth_refusal(403, f"Cannot modify role {role_name}: is root role.")


def _reword(error: V2Error, code: int, status: int, text: str) -> Exception:
    """Return the error for the client: with `text` if the error has this code."""
    return auth_refusal(status, text) if error.code == code else error
