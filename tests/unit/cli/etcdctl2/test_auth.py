"""Requests below /v2/auth."""

from math import inf

import pytest

from etcdkit.cli.etcdctl2.auth import RolePaths, V2AuthClient
from etcdkit.cli.etcdctl2.client import ClientError
from tests.unit.cli.etcdctl2.fake_member import answer, client, member_with

ROLE = {"role": "r", "permissions": {"kv": {"read": ["/a"], "write": None}}}


def test_users() -> None:
    jim = {"user": "jim", "roles": [ROLE]}
    with member_with(answer({"users": [jim]}), answer(jim), answer(jim, 201), answer({"message": "no"}, 409)) as member:
        auth = V2AuthClient(client(member.url))
        assert auth.list_users(inf) == ["jim"]
        assert auth.get_user("jim", inf) == ("jim", ["r"])
        auth.add_user("jim", "pw", inf)
        with pytest.raises(ClientError, match="^no$"):
            auth.change_user("jim", {"grant": ["r"]}, inf)
    assert member.requests[2:] == [
        'PUT /v2/auth/users/jim {"user":"jim","password":"pw","roles":null}',
        'PUT /v2/auth/users/jim {"user":"jim","roles":null,"grant":["r"]}',
    ]


def test_roles() -> None:
    with member_with(answer({"roles": [ROLE]}), answer(ROLE), answer(ROLE)) as member:
        auth = V2AuthClient(client(member.url))
        assert auth.list_roles(inf) == ["r"]
        assert auth.get_role("r", inf) == RolePaths("r", ["/a"], [])
        assert auth.change_role("r", "revoke", read=["/a"], write=[], until=inf) == RolePaths("r", ["/a"], [])
    nothing = '"permissions":{"kv":{"read":null,"write":null}}'
    assert member.requests[2] == (
        f'PUT /v2/auth/roles/r {{"role":"r",{nothing},"revoke":{{"kv":{{"read":["/a"],"write":null}}}}}}'
    )
