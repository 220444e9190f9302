"""The HTTP endpoints of the peer port, on a running server."""

import json
from pathlib import Path

from etcdkit.pb.rpc_pb2 import LeaseGrantRequest
from etcdkit.state.members import Member
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.unit.embed.peer_port import open_peer_port


def test_leases_hashes_promotions_and_downgrades(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_peer_port(tmp_path) as (server, port):
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))

            renewed = await port.ask("/leases", b"\x08\x07", method="POST")
            assert (renewed.status, renewed.body) == (200, b"\x10\x07\x18\x3c")
            hashed = await port.ask("/members/hashkv", b"{}")
            assert json.loads(hashed.body)["hash"] == server.store.hash_kv(0).hash
            assert (await port.ask("/members/promote/99", method="POST")).status == 404
            assert (await port.ask("/downgrade/enabled")).body == b"false"

    run(scenario())


def test_the_member_list_and_the_versions(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_peer_port(tmp_path) as (server, port):
            server.membership.add_member(Member(id=6, peer_urls=("http://x:1",), is_learner=True), mirror=False)

            members = json.loads((await port.ask("/members")).body)
            assert {"id": 6, "peerURLs": ["http://x:1"], "isLearner": True} in members
            assert json.loads((await port.ask("/version")).body)["etcdcluster"] == "not_decided"
            server.membership.set_version("3.5.0", mirror=False)
            assert json.loads((await port.ask("/version")).body)["etcdcluster"] == "3.5.0"

    run(scenario())
