"""Users and roles of the v2 API: their values, their JSON in the store and for clients, and changes to them.

A list may be None, which is Go's null. Changing null into an empty list is a change, as in etcd.

Upstream: etcdserver/api/v2auth/auth.go.
"""

from dataclasses import dataclass, field
from typing import Any, Final

from etcdkit.api.gateway.go_json import Number, parse_first
from etcdkit.api.v2.exchange import Refusal, message_response
from etcdkit.state.v2store.codec import encode_string

ROOT: Final = "root"  # the user and the role
GUEST: Final = "guest"  # the role of requests without a user

type Texts = list[str] | None


@dataclass(slots=True)
class PermissionsV2:
    """Patterns of keys that may be read and written: `/a` is this key, `/a*` is every key that begins with `/a`."""

    read: Texts = None
    write: Texts = None

    def is_empty(self) -> bool:
        return not self.read and not self.write

    def allows(self, key: str, *, is_write: bool, is_recursive: bool) -> bool:
        """Return whether a pattern matches; a whole directory needs a pattern that ends with a star."""
        for pattern in (self.write if is_write else self.read) or ():
            if pattern.endswith("*"):
                if key.startswith(pattern[:-1]):
                    return True
            elif pattern and pattern == key and not is_recursive:
                return True
        return False


@dataclass(slots=True)
class Role:
    """A role. `grant` and `revoke` are the changes that a client requests."""

    name: str
    permissions: PermissionsV2 = field(default_factory=PermissionsV2)
    grant: PermissionsV2 | None = None
    revoke: PermissionsV2 | None = None

    def allows(self, key: str, *, is_write: bool, is_recursive: bool) -> bool:
        return self.name == ROOT or self.permissions.allows(key, is_write=is_write, is_recursive=is_recursive)


@dataclass(slots=True)
class User:
    """A user. `password` is a hash in the store, and plain text in a client's request."""

    name: str
    password: str = ""
    roles: Texts = None
    grant: Texts = None
    revoke: Texts = None


def everything() -> PermissionsV2:
    return PermissionsV2(["/*"], ["/*"])


def auth_refusal(status: int, text: str) -> Refusal:
    return Refusal(message_response(status, f"auth: {text}"))


# ---- changes


def change_roles(user: User, change: User) -> list[str]:
    """Return the roles of `user` after `change`. Raise Refusal."""
    roles = set(user.roles or ())
    for name in change.grant or ():
        if name in roles:
            raise auth_refusal(409, f"Granting duplicate role {name} for user {user.name}")
        roles.add(name)
    for name in change.revoke or ():
        if name not in roles:
            raise auth_refusal(409, f"Revoking ungranted role {name} for user {user.name}")
        roles.remove(name)
    return sorted(roles)


def change_role(role: Role, change: Role) -> Role:
    """Return `role` after `change`. Revoking a permission that it does not have changes nothing. Raise Refusal."""
    permissions = role.permissions
    if change.grant is not None:
        permissions = PermissionsV2(
            _grant(permissions.read, change.grant.read, "read"), _grant(permissions.write, change.grant.write, "write")
        )
    if change.revoke is not None:
        permissions = PermissionsV2(
            _revoke(permissions.read, change.revoke.read), _revoke(permissions.write, change.revoke.write)
        )
    return Role(role.name, permissions)


def _grant(patterns: Texts, more: Texts, kind: str) -> list[str]:
    granted = set(patterns or ())
    for pattern in more or ():
        if pattern in granted:
            raise auth_refusal(409, f"Granting duplicate {kind} permission {pattern}")
        granted.add(pattern)
    return sorted(granted)


def _revoke(patterns: Texts, less: Texts) -> list[str]:
    return sorted(set(patterns or ()).difference(less or ()))


# ---- JSON


def read_user(text: str) -> User:
    """Return the user that a JSON text begins with. Raise ValueError."""
    fields = _read_fields(_parse(text))
    return User(
        name=_read_text(fields.get("user")),
        password=_read_text(fields.get("password")),
        roles=_read_texts(fields.get("roles")),
        grant=_read_texts(fields.get("grant")),
        revoke=_read_texts(fields.get("revoke")),
    )


def read_role(text: str) -> Role:
    """Return the role that a JSON text begins with. Raise ValueError."""
    fields = _read_fields(_parse(text))
    grant, revoke = fields.get("grant"), fields.get("revoke")
    return Role(
        name=_read_text(fields.get("role")),
        permissions=_read_permissions(fields.get("permissions")),
        grant=None if grant is None else _read_permissions(grant),
        revoke=None if revoke is None else _read_permissions(revoke),
    )


def _parse(text: str) -> Any:
    try:
        return parse_first(text)[0]
    except EOFError:
        raise ValueError("no JSON") from None


def _read_fields(value: Any) -> dict[str, Any]:
    """Return an object's fields with names in lower case: Go ignores the case. null has no fields."""
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ValueError("not an object")
    return {name.lower(): content for name, content in value.items()}


def _read_permissions(value: Any) -> PermissionsV2:
    fields = _read_fields(_read_fields(value).get("kv"))
    return PermissionsV2(_read_texts(fields.get("read")), _read_texts(fields.get("write")))


def _read_texts(value: Any) -> Texts:
    if value is None:
        return None
    if not isinstance(value, list):
        raise ValueError("not an array")
    return [_read_text(item) for item in value]


def _read_text(value: Any) -> str:
    if value is None:
        return ""
    if not isinstance(value, str) or isinstance(value, Number):
        raise ValueError("not a string")
    return value


def encode_user(user: User) -> str:
    parts = [f'"user":{encode_string(user.name)}']
    if user.password:
        parts.append(f'"password":{encode_string(user.password)}')
    parts.append(f'"roles":{_encode_texts(user.roles)}')
    if user.grant:
        parts.append(f'"grant":{_encode_texts(user.grant)}')
    if user.revoke:
        parts.append(f'"revoke":{_encode_texts(user.revoke)}')
    return "{" + ",".join(parts) + "}"


def encode_role(role: Role) -> str:
    parts = [f'"role":{encode_string(role.name)}', f'"permissions":{_encode_permissions(role.permissions)}']
    if role.grant is not None:
        parts.append(f'"grant":{_encode_permissions(role.grant)}')
    if role.revoke is not None:
        parts.append(f'"revoke":{_encode_permissions(role.revoke)}')
    return "{" + ",".join(parts) + "}"


def encode_user_with_roles(name: str, roles: list[Role]) -> str:
    """Return a user in the form for clients: with the permissions of its roles, and without its password."""
    shown = f',"roles":[{",".join(map(encode_role, roles))}]' if roles else ""
    return f'{{"user":{encode_string(name)}{shown}}}'


def _encode_permissions(permissions: PermissionsV2) -> str:
    return f'{{"kv":{{"read":{_encode_texts(permissions.read)},"write":{_encode_texts(permissions.write)}}}}}'


def _encode_texts(texts: Texts) -> str:
    return "null" if texts is None else f"[{','.join(map(encode_string, texts))}]"
