"""/v2/auth: users and roles of the v2 API, and the switch for authentication.

    GET /v2/auth/users, /v2/auth/roles        GET PUT DELETE /v2/auth/users/NAME, /v2/auth/roles/NAME
    GET PUT DELETE /v2/auth/enable

PUT creates a user or role, or changes one by `grant` and `revoke`. While authentication is on, only users with the role
`root` may do this; every client may read whether it is on.

Upstream: etcdserver/api/v2http/client_auth.go (authHandler).
"""

import posixpath
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.api.ops.responses import NOT_FOUND_TEXT
from etcdkit.api.v2.access import V2Access
from etcdkit.api.v2.auth_records import (
    Role,
    User,
    encode_role,
    encode_user,
    encode_user_with_roles,
    read_role,
    read_user,
)
from etcdkit.api.v2.auth_store import AuthStoreV2
from etcdkit.api.v2.exchange import (
    JSON_FIELD,
    HttpResponse,
    Refusal,
    json_line_response,
    message_response,
    method_refusal,
    text_refusal,
)
from etcdkit.api.v2.form import FormError, parse_form
from etcdkit.api.v2.unauthorized import Unauthorized
from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.server.membership.newer_members import V2Unsupported
from etcdkit.state.v2store import V2Error
from etcdkit.transport.http1.plain import HttpRequest

AUTH_PATH: Final = "/v2/auth"
_METHODS: Final = ("GET", "PUT", "DELETE")
# Roles or permissions in one request: they are read, stored and written back in one turn.
ITEMS_MAX: Final = 100_000


class AuthHandler:
    """The handler of one member."""

    def __init__(self, store: AuthStoreV2, access: V2Access, cluster_id: int) -> None:
        self._store = store
        self._access = access
        self._cluster_field = f"X-Etcd-Cluster-Id: {format_id(cluster_id)}\r\n".encode()

    async def handle(self, request: HttpRequest) -> HttpResponse:
        """Answer a request below /v2/auth."""
        path = request.path.removeprefix(AUTH_PATH)
        kind, slash, name = path.removeprefix("/").partition("/")
        if kind not in ("users", "roles") and path != "/enable":
            return text_refusal(404, NOT_FOUND_TEXT)
        name = posixpath.normpath(name) if name else ""
        if "/" in name:
            return message_response(400, "Invalid path")
        allowed = _METHODS if name or kind == "enable" else ("GET",)
        if request.method not in allowed:
            return method_refusal(",".join(allowed))
        try:
            is_public = kind == "enable" and request.method == "GET"
            store = self._store if is_public else await self._open_as_root(request)
            response = await _Operations(store).answer(kind, name, request)
        except Unauthorized as error:
            return message_response(401, error.text)
        except Refusal as refusal:
            response = refusal.response
        except V2Unsupported as error:
            response = message_response(500, error.text)
        except EtcdError, V2Error, FormError:  # the v2 API gives no details
            response = message_response(500, "Internal Server Error")
        response.fields += self._cluster_field
        return response

    async def _open_as_root(self, request: HttpRequest) -> AuthStoreV2:
        check = partial(self._check, request, await self._access.log_in(request))
        check()
        return self._store.guarded_by(check)

    def _check(self, request: HttpRequest, login: User | None) -> None:
        self._access.check_root(request, login)
        self._access.check_open()


class _Operations:
    """Executes a permitted request on its view of the store."""

    def __init__(self, store: AuthStoreV2) -> None:
        self._store = store

    async def answer(self, kind: str, name: str, request: HttpRequest) -> HttpResponse:
        if kind == "enable":
            return await self._switch(request.method)
        if kind == "users":
            return await self._handle_user(name, request) if name else self._list_users(request)
        return await self._handle_role(name, request) if name else self._list_roles(request)

    async def _switch(self, method: str) -> HttpResponse:
        if method == "GET":
            return json_line_response(200, f'{{"enabled":{"true" if self._store.is_enabled else "false"}}}')
        await (self._store.enable() if method == "PUT" else self._store.disable())
        return HttpResponse(200, JSON_FIELD)

    # ---- users

    def _list_users(self, request: HttpRequest) -> HttpResponse:
        names = self._store.list_users()
        _check_query(request)
        users = ",".join([self._show_user(name, is_strict=False) for name in names])
        return json_line_response(200, f'{{"users":{f"[{users}]" if names else "null"}}}')

    def _show_user(self, name: str, *, is_strict: bool) -> str:
        """Return a user with the permissions of its roles. Raise Refusal; if `is_strict`, also for a missing role."""
        user = self._store.get_user(name)
        roles: list[Role] = []
        for role_name in user.roles or ():
            try:
                roles.append(self._store.get_role(role_name))
            except Refusal:
                if is_strict:
                    raise
        return encode_user_with_roles(user.name, roles)

    async def _handle_user(self, name: str, request: HttpRequest) -> HttpResponse:
        if request.method == "GET":
            self._store.get_user(name)
            _check_query(request)
            return json_line_response(200, self._show_user(name, is_strict=True))
        if request.method == "DELETE":
            await self._store.delete_user(name)
            return HttpResponse(200, JSON_FIELD)
        user = _read_body(request, read_user)
        if user.name != name:
            raise Refusal(message_response(400, "User JSON name does not match the name in the URL"))
        is_new = False
        if user.grant or user.revoke:
            if user.roles:
                raise Refusal(message_response(400, "User JSON contains both roles and grant/revoke"))
            user = await self._store.change_user(user)
        elif user.roles:
            user = await self._store.create_user(user)
        else:
            user, is_new = await self._store.create_or_change_user(user)
        user.password = ""
        return json_line_response(201 if is_new else 200, encode_user(user))

    # ---- roles

    def _list_roles(self, request: HttpRequest) -> HttpResponse:
        names = self._store.list_roles()
        _check_query(request)
        roles = ",".join([encode_role(self._store.get_role(name)) for name in names])
        return json_line_response(200, f'{{"roles":[{roles}]}}')

    async def _handle_role(self, name: str, request: HttpRequest) -> HttpResponse:
        if request.method == "GET":
            return json_line_response(200, encode_role(self._store.get_role(name)))
        if request.method == "DELETE":
            await self._store.delete_role(name)
            return HttpResponse(200, JSON_FIELD)
        role = _read_body(request, read_role)
        if role.name != name:
            raise Refusal(message_response(400, "Role JSON name does not match the name in the URL"))
        if all(change is None or change.is_empty() for change in (role.grant, role.revoke)):
            await self._store.create_role(role)
            return json_line_response(201, encode_role(role))
        if not role.permissions.is_empty():
            raise Refusal(message_response(400, "Role JSON contains both permissions and grant/revoke"))
        return json_line_response(200, encode_role(await self._store.change_role(role)))


def _read_body[T](request: HttpRequest, read: Callable[[str], T]) -> T:
    """Return the parsed body. Raise Refusal."""
    if request.body.count(b",") > ITEMS_MAX:
        raise Refusal(message_response(400, f"More than {ITEMS_MAX} items in request body."))
    try:
        return read(request.body.decode("utf-8", "replace"))
    except ValueError:
        raise Refusal(message_response(400, "Invalid JSON in request body.")) from None


def _check_query(request: HttpRequest) -> None:
    """Raise FormError if the query is invalid. Its parameters have no effect, but etcd refuses invalid ones."""
    parse_form(request.method, request.query, "", b"")
