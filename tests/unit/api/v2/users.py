"""Authentication of the v2 API turned on, with a user `root`."""

import base64
import json
from typing import Any

from tests.unit.api.v2.asking import JSON, V2Api


def basic(user: str, password: str) -> dict[str, str]:
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


ROOT = basic("root", "secret")


async def put(v2: V2Api, path: str, value: Any, headers: dict[str, str] | None = None) -> int:
    """Return the status of the answer."""
    return (await v2.ask("PUT", f"/v2/auth/{path}", json.dumps(value).encode(), JSON | (headers or {}))).status


async def enable(v2: V2Api) -> None:
    assert await put(v2, "users/root", {"user": "root", "password": "secret"}) == 201
    assert await put(v2, "enable", None) == 200
