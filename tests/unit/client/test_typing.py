"""What type checkers say about calls of the client.

`make check` reads this file with `mypy --strict`, which reports each `type: ignore` that is not needed any more. So a
wrong option that begins to pass is an error there, and so is a right one that is refused.
"""

from dataclasses import dataclass
from datetime import timedelta
from typing import assert_type

import pytest

from etcdkit import AsyncClient, AsyncLeadership, Client, put
from etcdkit.client.space import Space
from etcdkit.pb import rpc_pb2 as rpc


def test_a_permission_has_one_of_three_kinds() -> None:
    with Client("127.0.0.1:1") as client, pytest.raises(ValueError, match="WRITEREAD"):
        client.auth.grant("reader", "WRITEREAD", "a")  # type: ignore[arg-type]


def test_an_operation_takes_a_lease_as_the_client_does() -> None:
    lease, other = Client("127.0.0.1:1").lease(), AsyncClient("127.0.0.1:1").lease()
    lease.id, other.id = 7, 8
    operations = put("a", "1", lease=lease), put("a", "1", lease=other), put("a", "1", lease=9)
    built = [operation.build(Space()) for operation in operations]
    assert built == [rpc.PutRequest(key=b"a", value=b"1", lease=number) for number in (7, 8, 9)]
    with pytest.raises(TypeError):
        put("a", "1", lease="7")  # type: ignore[arg-type]


def test_settings_and_leaders_work_have_their_types() -> None:
    @dataclass
    class Config:
        port: int

    async def lead(leadership: AsyncLeadership) -> str:
        return "led"

    async def use(client: Client, async_client: AsyncClient) -> None:
        with client.settings(Config, "config/") as settings:
            assert_type(settings.current, Config)
        assert_type(client.election("leader").run("a", lambda leadership: leadership.revision), int)
        assert_type(await async_client.election("leader").run("a", lead, ttl=timedelta(seconds=5)), str)

    with pytest.raises(TypeError):
        Client("127.0.0.1:1").settings(Config(1), "config/")  # type: ignore[arg-type]
