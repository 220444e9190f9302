# Generated from client/aio/auth.py by tools/generate_sync_client.py. Do not edit.
"""Users, roles and their permissions, as `etcdctl auth`, `user` and `role` manage them."""

from collections.abc import Iterable
from typing import cast

from etcdkit.base.display.reprs import describe
from etcdkit.client.rpc import method
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.store import Store
from etcdkit.client.values import Permission, PermissionKind
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc


class Auth:
    """`client.auth`. Before `enable` there must be a user `root` with the role `root`."""

    def __init__(self, client: Store) -> None:
        self._client = client

    def __repr__(self) -> str:
        return describe(self, client=self._client)

    def enable(self) -> None:
        """From now on each request needs a user.

        ```python
        client.auth.add_user("root", "secret")
        client.auth.grant_role("root", "root")
        client.auth.enable()
        ```
        """
        self._client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())

    def disable(self) -> None:
        """From now on everybody may do everything. Users and roles stay.

        ```python
        client.auth.disable()
        ```
        """
        self._client.call(method.AUTH_DISABLE, rpc.AuthDisableRequest())

    def is_enabled(self) -> bool:
        """Return whether requests need a user.

        ```python
        print("protected" if client.auth.is_enabled() else "open to everybody")
        ```
        """
        answer = self._client.call(method.AUTH_STATUS, rpc.AuthStatusRequest())
        return answer.enabled

    # -- users

    def users(self) -> list[str]:
        """Return the names of all users.

        ```python
        for user in client.auth.users():
            print(user, client.auth.roles_of(user))
        ```
        """
        answer = self._client.call(method.USER_LIST, rpc.AuthUserListRequest())
        return _texts(answer.users)

    def add_user(self, name: str, password: Text = "") -> None:
        """Add a user. Without a password it can log in only by a TLS certificate with its name.

        ```python
        client.auth.add_user("app", "secret")
        ```
        """
        options = auth_pb2.UserAddOptions(no_password=not password)
        request = rpc.AuthUserAddRequest(name=name.encode(), password=to_bytes(password or b""), options=options)
        self._client.call(method.USER_ADD, request)

    def delete_user(self, name: str) -> None:
        """Delete a user.

        ```python
        client.auth.delete_user("anna")
        ```
        """
        self._client.call(method.USER_DELETE, rpc.AuthUserDeleteRequest(name=name.encode()))

    def change_password(self, name: str, password: Text) -> None:
        """Give a user another password.

        ```python
        client.auth.change_password("app", "another secret")
        ```
        """
        request = rpc.AuthUserChangePasswordRequest(name=name.encode(), password=to_bytes(password))
        self._client.call(method.USER_CHANGE_PASSWORD, request)

    def roles_of(self, user: str) -> list[str]:
        """Return the roles of a user.

        ```python
        roles = client.auth.roles_of("app")
        ```
        """
        answer = self._client.call(method.USER_GET, rpc.AuthUserGetRequest(name=user.encode()))
        return _texts(answer.roles)

    def grant_role(self, user: str, role: str) -> None:
        """Give a user a role, with all that it permits.

        ```python
        client.auth.grant_role("app", "reader")
        ```
        """
        self._client.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=user.encode(), role=role.encode()))

    def revoke_role(self, user: str, role: str) -> None:
        """Take a role from a user.

        ```python
        client.auth.revoke_role("app", "reader")
        ```
        """
        self._client.call(
            method.USER_REVOKE_ROLE, rpc.AuthUserRevokeRoleRequest(name=user.encode(), role=role.encode())
        )

    # -- roles

    def roles(self) -> list[str]:
        """Return the names of all roles.

        ```python
        for role in client.auth.roles():
            print(role, client.auth.permissions(role))
        ```
        """
        answer = self._client.call(method.ROLE_LIST, rpc.AuthRoleListRequest())
        return _texts(answer.roles)

    def add_role(self, name: str) -> None:
        """Add a role, which permits nothing yet.

        ```python
        client.auth.add_role("writer")
        ```
        """
        self._client.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=name.encode()))

    def delete_role(self, name: str) -> None:
        """Delete a role. Users who had it lose it.

        ```python
        client.auth.delete_role("writer")
        ```
        """
        self._client.call(method.ROLE_DELETE, rpc.AuthRoleDeleteRequest(role=name.encode()))

    def permissions(self, role: str) -> list[Permission]:
        """Return what the role may do. Keys contain the namespace.

        ```python
        for permission in client.auth.permissions("reader"):
            print(permission.kind, permission.key, permission.range_end)
        ```
        """
        answer = self._client.call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=role.encode()))
        return [
            Permission(cast(PermissionKind, auth_pb2.Permission.Type.Name(perm.permType)), perm.key, perm.range_end)
            for perm in answer.perm
        ]

    def grant(
        self,
        role: str,
        kind: PermissionKind,
        key: Text | None = None,
        *,
        range_end: Text = "",
        prefix: Text | None = None,
        from_key: Text | None = None,
    ) -> None:
        """Allow a role to read or write a key, or a range of keys. The client's namespace is put before them.

        ```python
        client.auth.grant("reader", "READ", "price")
        client.auth.grant("reader", "READ", "a", range_end="c")  # a <= key < c
        client.auth.grant("reader", "READWRITE", prefix="public/")
        client.auth.grant("reader", "READ", from_key="x")  # x and all keys after it
        ```
        """
        first, end = self._client.space.key_range(key, range_end, prefix, from_key)
        permission = auth_pb2.Permission(permType=auth_pb2.Permission.Type.Value(kind), key=first, range_end=end)
        request = rpc.AuthRoleGrantPermissionRequest(name=role.encode(), perm=permission)
        self._client.call(method.ROLE_GRANT_PERMISSION, request)

    def revoke(
        self,
        role: str,
        key: Text | None = None,
        *,
        range_end: Text = "",
        prefix: Text | None = None,
        from_key: Text | None = None,
    ) -> None:
        """Take back what `grant` allowed for the very same keys.

        ```python
        client.auth.revoke("reader", prefix="public/")
        ```
        """
        first, end = self._client.space.key_range(key, range_end, prefix, from_key)
        request = rpc.AuthRoleRevokePermissionRequest(role=role.encode(), key=first, range_end=end)
        self._client.call(method.ROLE_REVOKE_PERMISSION, request)


def _texts(names: Iterable[bytes]) -> list[str]:
    return [name.decode() for name in names]
