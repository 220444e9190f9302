"""Users, roles and their permissions, as `etcdctl auth`, `user` and `role` manage them."""

from collections.abc import Iterable
from typing import cast

from etcdkit.base.display.reprs import describe
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.rpc import method
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.values import Permission, PermissionKind
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc


class AsyncAuth:
    """`client.auth`. Before `enable` there must be a user `root` with the role `root`."""

    def __init__(self, client: AsyncStore) -> None:
        self._client = client

    def __repr__(self) -> str:
        return describe(self, client=self._client)

    async def enable(self) -> None:
        """From now on each request needs a user.

        ```python
        await client.auth.add_user("root", "secret")
        await client.auth.grant_role("root", "root")
        await client.auth.enable()
        ```
        """
        await self._client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())

    async def disable(self) -> None:
        """From now on everybody may do everything. Users and roles stay.

        ```python
        await client.auth.disable()
        ```
        """
        await self._client.call(method.AUTH_DISABLE, rpc.AuthDisableRequest())

    async def is_enabled(self) -> bool:
        """Return whether requests need a user.

        ```python
        print("protected" if await client.auth.is_enabled() else "open to everybody")
        ```
        """
        answer = await self._client.call(method.AUTH_STATUS, rpc.AuthStatusRequest())
        return answer.enabled

    # -- users

    async def users(self) -> list[str]:
        """Return the names of all users.

        ```python
        for user in await client.auth.users():
            print(user, await client.auth.roles_of(user))
        ```
        """
        answer = await self._client.call(method.USER_LIST, rpc.AuthUserListRequest())
        return _texts(answer.users)

    async def add_user(self, name: str, password: Text = "") -> None:
        """Add a user. Without a password it can log in only by a TLS certificate with its name.

        ```python
        await client.auth.add_user("app", "secret")
        ```
        """
        options = auth_pb2.UserAddOptions(no_password=not password)
        request = rpc.AuthUserAddRequest(name=name.encode(), password=to_bytes(password or b""), options=options)
        await self._client.call(method.USER_ADD, request)

    async def delete_user(self, name: str) -> None:
        """Delete a user.

        ```python
        await client.auth.delete_user("anna")
        ```
        """
        await self._client.call(method.USER_DELETE, rpc.AuthUserDeleteRequest(name=name.encode()))

    async def change_password(self, name: str, password: Text) -> None:
        """Give a user another password.

        ```python
        await client.auth.change_password("app", "another secret")
        ```
        """
        request = rpc.AuthUserChangePasswordRequest(name=name.encode(), password=to_bytes(password))
        await self._client.call(method.USER_CHANGE_PASSWORD, request)

    async def roles_of(self, user: str) -> list[str]:
        """Return the roles of a user.

        ```python
        roles = await client.auth.roles_of("app")
        ```
        """
        answer = await self._client.call(method.USER_GET, rpc.AuthUserGetRequest(name=user.encode()))
        return _texts(answer.roles)

    async def grant_role(self, user: str, role: str) -> None:
        """Give a user a role, with all that it permits.

        ```python
        await client.auth.grant_role("app", "reader")
        ```
        """
        await self._client.call(
            method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=user.encode(), role=role.encode())
        )

    async def revoke_role(self, user: str, role: str) -> None:
        """Take a role from a user.

        ```python
        await client.auth.revoke_role("app", "reader")
        ```
        """
        await self._client.call(
            method.USER_REVOKE_ROLE, rpc.AuthUserRevokeRoleRequest(name=user.encode(), role=role.encode())
        )

    # -- roles

    async def roles(self) -> list[str]:
        """Return the names of all roles.

        ```python
        for role in await client.auth.roles():
            print(role, await client.auth.permissions(role))
        ```
        """
        answer = await self._client.call(method.ROLE_LIST, rpc.AuthRoleListRequest())
        return _texts(answer.roles)

    async def add_role(self, name: str) -> None:
        """Add a role, which permits nothing yet.

        ```python
        await client.auth.add_role("writer")
        ```
        """
        await self._client.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=name.encode()))

    async def delete_role(self, name: str) -> None:
        """Delete a role. Users who had it lose it.

        ```python
        await client.auth.delete_role("writer")
        ```
        """
        await self._client.call(method.ROLE_DELETE, rpc.AuthRoleDeleteRequest(role=name.encode()))

    async def permissions(self, role: str) -> list[Permission]:
        """Return what the role may do. Keys contain the namespace.

        ```python
        for permission in await client.auth.permissions("reader"):
            print(permission.kind, permission.key, permission.range_end)
        ```
        """
        answer = await self._client.call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=role.encode()))
        return [
            Permission(cast(PermissionKind, auth_pb2.Permission.Type.Name(perm.permType)), perm.key, perm.range_end)
            for perm in answer.perm
        ]

    async def grant(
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
        await client.auth.grant("reader", "READ", "price")
        await client.auth.grant("reader", "READ", "a", range_end="c")  # a <= key < c
        await client.auth.grant("reader", "READWRITE", prefix="public/")
        await client.auth.grant("reader", "READ", from_key="x")  # x and all keys after it
        ```
        """
        first, end = self._client.space.key_range(key, range_end, prefix, from_key)
        permission = auth_pb2.Permission(permType=auth_pb2.Permission.Type.Value(kind), key=first, range_end=end)
        request = rpc.AuthRoleGrantPermissionRequest(name=role.encode(), perm=permission)
        await self._client.call(method.ROLE_GRANT_PERMISSION, request)

    async def revoke(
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
        await client.auth.revoke("reader", prefix="public/")
        ```
        """
        first, end = self._client.space.key_range(key, range_end, prefix, from_key)
        request = rpc.AuthRoleRevokePermissionRequest(role=role.encode(), key=first, range_end=end)
        await self._client.call(method.ROLE_REVOKE_PERMISSION, request)


def _texts(names: Iterable[bytes]) -> list[str]:
    return [name.decode() for name in names]
