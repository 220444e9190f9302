import json
from pathlib import Path

from etcdkit.pb import rpc_pb2
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.server.running_server import PEER_URL
from tests.unit.api.v2.asking import JSON, V2Api, open_v2


def test_the_list_the_leader_and_their_urls(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            await v2.server.cluster.publish("default", ("http://127.0.0.1:2379",))
            (member,) = json.loads((await v2.ask("GET", "/v2/members")).body)["members"]
            leader = json.loads((await v2.ask("GET", "/v2/members/leader")).body)

            assert member == leader
            assert list(member.items()) == [
                ("id", "d46c78f094ae4bda"),
                ("name", "default"),
                ("peerURLs", [PEER_URL]),
                ("clientURLs", ["http://127.0.0.1:2379"]),
            ]
            assert (await v2.ask("GET", "/v2/machines")).body == b"http://127.0.0.1:2379"

    run(scenario())


def test_a_second_member_is_added(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            reply = await v2.ask("POST", "/v2/members", b'{"peerURLs":["http://127.0.0.1:1"]}', JSON)

            added = json.loads(reply.body)
            assert (reply.status, added["name"], added["peerURLs"]) == (201, "", ["http://127.0.0.1:1"])
            assert len(v2.server.membership.get_members()) == 2

    run(scenario())


def test_a_member_that_was_removed_is_gone_for_good(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            learner, _ = await v2.server.cluster.reconfiguration.add_member(["http://127.0.0.1:1"], is_learner=True)
            path = f"/v2/members/{learner.id:x}"
            moved = await v2.ask("PUT", path, b'{"peerURLs":["http://127.0.0.1:2"]}', JSON)
            removed, again = await v2.ask("DELETE", path), await v2.ask("DELETE", path)

            assert (moved.status, removed.status, removed.body, again.status) == (204, 204, b"", 410)

    run(scenario())


async def _enable_authentication(v2: V2Api) -> None:
    service = v2.server.service
    await service.call(kinds.AUTH_USER_ADD, rpc_pb2.AuthUserAddRequest(name=b"root", hashedPassword=b"aGFzaA=="))
    await service.call(kinds.AUTH_ROLE_ADD, rpc_pb2.AuthRoleAddRequest(name=b"root"))
    await service.call(kinds.AUTH_USER_GRANT_ROLE, rpc_pb2.AuthUserGrantRoleRequest(user=b"root", role=b"root"))
    await service.call(kinds.AUTH_ENABLE, rpc_pb2.AuthEnableRequest())


def test_nobody_changes_members_while_authentication_is_on(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            await _enable_authentication(v2)
            for method in ("POST", "PUT", "DELETE"):
                reply = await v2.ask(method, "/v2/members/1", b'{"peerURLs":["http://127.0.0.1:1"]}', JSON)
                assert (reply.status, reply.body) == (401, b'{"message":"Insufficient credentials"}')
            assert (await v2.ask("GET", "/v2/members")).status == 200

    run(scenario())
