"""Requests about users and roles of the v2 API, and the same requests of each kind of user.

They build on each other: in order they make users, turn authentication on, and try who may do what.
"""

import base64
import json
from collections.abc import Iterator
from typing import Any, Final

from tests.support.compat.v2_http import Call

JSON_TYPE: Final = {"Content-Type": "application/json"}
AUTH: Final = "/v2/auth"


def basic(user: str, password: str) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


ROOT: Final = basic("root", "secret")
# `writer` may change what is below /a, and read /b.
USERS: Final = {"guest": {}, "writer": basic("writer", "w"), "root": ROOT}
# Of a user without roles, and of none. Without an empty name: etcd breaks off the connection then.
BAD_HEADERS: Final = (
    *(basic("idle", "i"), basic("writer", "x"), basic("nobody", "x"), {"Authorization": "Basic"}),
    *({"Authorization": "Basic !"}, {"Authorization": "Bearer x"}, {"Authorization": "Basic cm9vdA=="}),
    {"Authorization": ROOT["Authorization"].replace("Basic", "bASIC")},
)


def put(path: str, value: Any, headers: dict[str, str] | None = None) -> Call:
    body = value if isinstance(value, bytes) else json.dumps(value).encode()
    return Call(method="PUT", target=AUTH + path, body=body, headers={**JSON_TYPE, **(headers or {})})


def kv(read: list[str] | None = None, write: list[str] | None = None) -> dict[str, Any]:
    return {"kv": {"read": read, "write": write}}


def _bad_bodies() -> Iterator[Call]:
    texts = (b"", b"{", b"null", b"[]", b'"x"', b"1", b"{}", b'{"%s":1}', b'{"%s":"y"}', b'{"%s":"x","ROLES":["a",1]}')
    for kind in ("user", "role"):
        for text in texts:
            yield put(f"/{kind}s/x", text.replace(b"%s", kind.encode()))
    yield put("/roles/x", b'{"role":"x","permissions":{"kv":{"read":"/a"}}}')


def _pages() -> Iterator[Call]:
    paths = ("", "/", "/x", "/users", "/users/", "/roles", "/roles/", "/users/x", "/roles/x", "/roles/root", "/enable")
    for path in (*paths, "/enable/", "/users/x/y", "/users/x/", "/usersx", "/users?a=%25zz", "/users/x?a=%zz"):
        yield Call(method="GET", target=AUTH + path)
    for method in ("HEAD", "POST", "PATCH", "PUT", "DELETE"):
        for path in ("/users", "/roles/"):
            yield Call(method=method, target=AUTH + path)
    for path in ("/users/x", "/roles/x", "/enable"):
        yield Call(method="POST", target=AUTH + path)


def _roles() -> Iterator[Call]:
    yield put("/roles/a", {"role": "a"})
    yield put("/roles/a", {"role": "a"})
    yield put("/roles/a", {"role": "a", "revoke": kv(["/x"])})
    yield put("/roles/a", {"role": "a", "revoke": kv(["/x"])})
    yield put("/roles/a", {"role": "a", "grant": kv(["/b", "/a*"], ["/a/*"])})
    yield put("/roles/a", {"role": "a", "grant": kv(["/b"])})
    yield put("/roles/a", {"role": "a", "grant": kv(None, ["/c", "/a/*"])})
    yield put("/roles/a", {"role": "a", "grant": kv(["/x"]), "permissions": kv(["/y"])})
    yield put("/roles/a", {"role": "a", "grant": kv(["/x"]), "revoke": kv(["/x"])})
    yield put("/roles/none", {"role": "none", "grant": kv(["/x"])})
    yield put("/roles/root", {"role": "root"})
    yield put("/roles/root", {"role": "root", "grant": kv(["/x"])})
    yield put("/roles/b", {"ROLE": "b", "Permissions": kv(["/<&>é"], []), "grant": {}, "more": 1})
    yield put("/roles/_hidden", {"role": "_hidden"})
    for path in ("/roles/b", "/roles/b", "/roles/root", "/users/none"):
        yield Call(method="DELETE", target=AUTH + path)


def _users() -> Iterator[Call]:
    yield Call(method="PUT", target=AUTH + "/enable")
    yield Call(method="DELETE", target=AUTH + "/enable")
    yield put("/users/writer", {"user": "writer"})
    yield put("/users/writer", {"user": "writer", "password": "w"})
    yield put("/users/writer", {"user": "writer", "roles": ["a"], "password": "w"})
    yield put("/users/writer", {"user": "writer"})
    yield put("/users/writer", {"user": "writer"})
    yield put("/users/writer", {"user": "writer", "grant": ["a", "gone"]})
    yield Call(method="GET", target=AUTH + "/users/writer")
    yield Call(method="GET", target=AUTH + "/users")
    yield put("/users/writer", {"user": "writer", "grant": ["a"]})
    yield put("/users/writer", {"user": "writer", "revoke": ["b"]})
    yield put("/users/writer", {"user": "writer", "revoke": ["gone"]})
    yield put("/users/writer", {"user": "writer", "revoke": ["a"], "roles": ["a"]})
    yield put("/users/none", {"user": "none", "grant": ["a"]})
    yield put("/users/idle", {"user": "idle", "password": "i"})
    yield put("/users/other%20one", {"user": "other one", "password": "x", "roles": ["a", "b"]})
    yield put("/users/root", {"user": "root", "password": "secret"})
    yield put("/roles/guest", {"role": "guest", "permissions": kv(["/*"], ["/*"])})  # ours would start without keys
    yield Call(method="PUT", target=AUTH + "/enable")


SETUP: Final = (*_pages(), *_bad_bodies(), *_roles(), *_users())


def matrix(user: str) -> Iterator[Call]:
    """Yield requests of one user. Where all is permitted, the last ones put things back."""
    headers = USERS[user]
    form = {"Content-Type": "application/x-www-form-urlencoded", **headers}
    for path in ("/a", "/a/", "/a/x", "/a?recursive=true", "/b", "/b?recursive=true", "/c", "", "/", "/?quorum=true"):
        yield Call(method="GET", target=f"/v2/keys{path}", headers=headers)
    for path in ("/a/x", "/b", "/c", "/a/../c"):
        yield Call(method="PUT", target=f"/v2/keys{path}", body=b"value=1", headers=form)
    yield Call(method="PUT", target="/v2/keys/c?ttl=x", headers=headers)
    yield Call(method="PATCH", target="/v2/keys/c", headers=headers)
    yield Call(method="POST", target="/v2/keys/c/queue", body=b"value=1", headers=form)
    yield Call(method="DELETE", target="/v2/keys/a/?recursive=true", headers=headers)
    yield Call(method="DELETE", target="/v2/keys/c?recursive=true", headers=headers)
    yield Call(method="DELETE", target="/v2/members/12", headers=headers)
    yield Call(method="GET", target="/v2/members/x", headers=headers)
    for path in ("/users", "/roles/a", "/enable"):
        yield Call(method="GET", target=AUTH + path, headers=headers)
    yield put("/enable", b"", headers)
    yield Call(method="DELETE", target=AUTH + "/users/root", headers=headers)


def restrict_guests() -> Iterator[Call]:
    yield put("/roles/guest", {"role": "guest", "revoke": kv(["/*"], ["/*"]), "grant": kv(["/a"], ["/c"])}, ROOT)


def turn_off() -> Iterator[Call]:
    yield put("/users/root", {"user": "root", "revoke": ["root"]}, ROOT)
    yield Call(method="DELETE", target=AUTH + "/enable", headers=ROOT)
    yield Call(method="DELETE", target=AUTH + "/users/root")
    yield Call(method="GET", target=AUTH + "/users")
    yield Call(method="GET", target=AUTH + "/roles")
