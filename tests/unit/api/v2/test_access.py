import json
from pathlib import Path

import bcrypt

from tests.support.event_loop import run
from tests.unit.api.v2.asking import FORM, open_v2
from tests.unit.api.v2.users import ROOT, basic, enable, put

ALL_GUESTS = {"role": "guest", "grant": {"kv": {"read": ["/*"], "write": ["/*"]}}}
NO_GUESTS = {"role": "guest", "revoke": {"kv": {"read": ["/*"], "write": ["/*"]}}}


def test_keys_are_for_those_who_may(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path, bcrypt_cost=4) as v2:
            await enable(v2)
            assert (await v2.ask("PUT", "/v2/keys/a", b"value=1")).status == 401
            assert await put(v2, "roles/guest", NO_GUESTS, ROOT) == 200
            assert await put(v2, "roles/guest", ALL_GUESTS, ROOT) == 200
            assert (await v2.ask("PUT", "/v2/keys/a", b"value=1")).status == 201
            assert await put(v2, "roles/guest", NO_GUESTS, ROOT) == 200
            for method in ("GET", "PUT", "DELETE"):
                assert (await v2.ask(method, "/v2/keys/a", b"value=1")).status == 401
                assert (await v2.ask(method, "/v2/keys/a", b"value=1", FORM | basic("root", "x"))).status == 401
            assert (await v2.ask("GET", "/v2/keys/a?wait=true")).status == 401
            assert (await v2.ask("GET", "/v2/keys/a", headers=ROOT)).status == 200
            assert (await v2.ask("DELETE", "/v2/members/1")).status == 401
            assert (await v2.ask("DELETE", "/v2/members/1", headers=ROOT)).status == 404

    run(scenario())


def test_a_name_that_is_a_path_is_no_user(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path, bcrypt_cost=4) as v2:
            await enable(v2)
            hashed = bcrypt.hashpw(b"p", bcrypt.gensalt(4, prefix=b"2a")).decode()
            record = json.dumps({"user": "x", "password": hashed, "roles": ["root"]})
            assert (await v2.ask("PUT", "/v2/keys/x", b"value=" + record.encode(), FORM | ROOT)).status == 201
            for name in ("../../1/x", "", ".", "..", "../users/root"):
                assert (await v2.ask("GET", "/v2/auth/users", headers=basic(name, "p"))).status == 401, name

    run(scenario())


def test_a_certificate_names_a_user_only_where_certificates_are_checked(tmp_path: Path) -> None:
    async def scenario(directory: Path, is_checked: bool) -> None:
        async with open_v2(directory, bcrypt_cost=4, client_cert_auth=is_checked) as v2:
            await enable(v2)
            assert await put(v2, "roles/guest", NO_GUESTS, ROOT) == 200
            for name, status in (("root", 200), ("nobody", 401)):
                v2.common_name = name
                for path in ("/v2/keys/", "/v2/auth/users"):
                    assert (await v2.ask("GET", path)).status == (status if is_checked else 401)
            v2.common_name = "root"
            assert (await v2.ask("GET", "/v2/keys/", headers=basic("root", "wrong"))).status == 401

    run(scenario(tmp_path / "checked", True))
    run(scenario(tmp_path / "not checked", False))
