"""Users and roles of API 2, by requests to /v2/auth. They protect only the keys of API 2.

Upstream: client/auth_user.go, client/auth_role.go.
"""

import json
from typing import Any, Final, NamedTuple

from etcdkit.base.go.text import to_bytes
from etcdkit.cli.etcdctl2.answers import check_message, check_status, read_record, read_strings
from etcdkit.cli.etcdctl2.client import JSON, ClientV2, V2ClientRequest
from etcdkit.cli.etcdctl2.keys import clean_path

AUTH_PATH: Final = "/v2/auth"


class RolePaths(NamedTuple):
    """A role with the paths that it may read, and write."""

    name: str
    read: list[str]
    write: list[str]


class V2AuthClient:
    """Users and roles of the cluster. Every method raises ClientError; `until` as in Client.ask."""

    def __init__(self, client: ClientV2) -> None:
        self._client = client

    def switch(self, until: float, *, on: bool) -> None:
        """Switch authentication on or off."""
        answer = self._client.ask(V2ClientRequest("PUT" if on else "DELETE", f"{AUTH_PATH}/enable"), until)
        check_message(answer, 200, 201)

    # ---- users

    def list_users(self, until: float) -> list[str]:
        answer = self._client.ask(V2ClientRequest("GET", f"{AUTH_PATH}/users", content_type=JSON), until)
        check_message(answer, 200)
        return [str(record.get("user", "")) for record in read_record(answer).get("users") or []]

    def add_user(self, name: str, password: str, until: float) -> None:
        record = {"user": name, **({"password": password} if password else {}), "roles": None}
        check_message(self._client.ask(_request("PUT", "users", name, record), until), 200, 201)

    def remove_user(self, name: str, until: float) -> None:
        check_message(self._client.ask(_request("DELETE", "users", name), until), 200, 201)

    def change_user(self, name: str, change: dict[str, Any], until: float) -> None:
        """Apply a change: `password` to set, or roles to `grant` or `revoke`."""
        record = {"user": name, "roles": None, **change}
        check_message(self._client.ask(_request("PUT", "users", name, record), until), 200)

    def get_user(self, name: str, until: float) -> tuple[str, list[str]]:
        """Return the user's name and its roles."""
        answer = self._client.ask(_request("GET", "users", name), until)
        check_message(answer, 200)
        record = read_record(answer)
        return str(record.get("user", "")), [str(role.get("role", "")) for role in record.get("roles") or []]

    # ---- roles

    def list_roles(self, until: float) -> list[str]:
        answer = self._client.ask(V2ClientRequest("GET", f"{AUTH_PATH}/roles", content_type=JSON), until)
        check_status(answer, 200)
        return [str(record.get("role", "")) for record in read_record(answer).get("roles") or []]

    def add_role(self, name: str, until: float) -> None:
        check_message(self._client.ask(_request("PUT", "roles", name, _role_record(name)), until), 200, 201)

    def remove_role(self, name: str, until: float) -> None:
        check_message(self._client.ask(_request("DELETE", "roles", name), until), 200, 201)

    def get_role(self, name: str, until: float) -> RolePaths:
        return self._read_role(_request("GET", "roles", name), until)

    def change_role(self, name: str, change: str, *, read: list[str], write: list[str], until: float) -> RolePaths:
        """`grant` or `revoke` paths; return the role after the change."""
        record = {**_role_record(name), change: {"kv": {"read": read or None, "write": write or None}}}
        return self._read_role(_request("PUT", "roles", name, record), until)

    def _read_role(self, request: V2ClientRequest, until: float) -> RolePaths:
        answer = self._client.ask(request, until)
        check_message(answer, 200)
        record = read_record(answer)
        permissions = (record.get("permissions") or {}).get("kv") or {}
        return RolePaths(
            str(record.get("role", "")), read_strings(permissions, "read"), read_strings(permissions, "write")
        )


def _role_record(name: str) -> dict[str, Any]:
    return {"role": name, "permissions": {"kv": {"read": None, "write": None}}}


def _request(method: str, kind: str, name: str, record: dict[str, Any] | None = None) -> V2ClientRequest:
    path = clean_path(f"{AUTH_PATH}/{kind}/{name}").rstrip("/")
    if record is None:
        return V2ClientRequest(method, path)
    text = json.dumps(record, ensure_ascii=False, separators=(",", ":"))
    body = to_bytes(text).decode(errors="replace").encode()  # as Go's encoding/json
    return V2ClientRequest(method, path, body=body, content_type=JSON)
