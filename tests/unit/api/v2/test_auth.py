"""Users and roles over HTTP; tests/compat/v2/test_v2_auth_real.py compares all answers with the real etcd's."""

from pathlib import Path

from tests.support.event_loop import run
from tests.unit.api.v2.asking import open_v2
from tests.unit.api.v2.users import ROOT, enable, put


def test_a_user_is_made_changed_and_deleted(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path, bcrypt_cost=4) as v2:
            assert await put(v2, "roles/r", {"role": "r", "permissions": {"kv": {"read": ["/a"]}}}) == 201
            assert await put(v2, "users/u", {"user": "u", "password": "p"}) == 201
            assert await put(v2, "users/u", {"user": "u", "grant": ["r"]}) == 200
            shown = b'{"user":"u","roles":[{"role":"r","permissions":{"kv":{"read":["/a"],"write":null}}}]}'
            assert (await v2.ask("GET", "/v2/auth/users/u")).body == shown + b"\n"
            assert (await v2.ask("GET", "/v2/auth/users")).body == b'{"users":[' + shown + b"]}\n"
            assert [(await v2.ask("DELETE", "/v2/auth/users/u")).status for _ in range(2)] == [200, 404]

    run(scenario())


def test_only_root_changes_users_while_they_count(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path, bcrypt_cost=4) as v2:
            await enable(v2)
            user = {"user": "u", "password": "p"}
            assert await put(v2, "users/u", user) == 401
            assert await put(v2, "users/u", user, ROOT) == 201
            assert (await v2.ask("GET", "/v2/auth/enable")).body == b'{"enabled":true}\n'
            assert (await v2.ask("DELETE", "/v2/auth/enable")).status == 401

    run(scenario())


def test_the_items_of_a_body_are_counted_first(tmp_path):
    async def scenario():
        async with open_v2(tmp_path, bcrypt_cost=4) as v2:
            assert await put(v2, "users/u", {"user": "u", "password": "p", "roles": [""] * 100_001}) == 400

    run(scenario())
