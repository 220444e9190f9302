"""The administration of a cluster, on a running server: a member publishes itself, and asks the peers for versions."""

import asyncio
from pathlib import Path

import pytest
from starlette.responses import Response

from etcdkit.base.errors import RequestTooManyRequests, Stopped
from tests.support.event_loop import run, until
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import running_server
from tests.unit.embed.server_with_peer import server_with_peer


def test_a_leader_publishes_its_name_and_once_the_cluster_version(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, elect=False) as (server, _):
            publishing = asyncio.ensure_future(server.cluster.publish("one", ("http://c:1",)))
            await asyncio.sleep(0)
            assert not publishing.done(), "there is no leader to publish through"
            server.be_elected_soon()
            await publishing

            (member,) = server.membership.get_members()
            assert (member.name, member.client_urls, server.membership.version) == ("one", ("http://c:1",), "3.5.0")
            log_end = server.raft.last_index
            await server.cluster.publish("one", ("http://c:1",))
            assert server.raft.last_index == log_end + 1, "the version is known by now"

    run(scenario())


def test_a_refusal_at_once_does_not_keep_the_loop_from_going_on(tmp_path, monkeypatch):
    refusals = []

    async def refuse(self, attributes):
        refusals.append(len(turns))
        raise RequestTooManyRequests if len(refusals) < 3 else Stopped

    async def count_turns():
        while True:
            turns.append(await asyncio.sleep(0.01))

    async def scenario():
        async with running_server(tmp_path) as (server, _):
            monkeypatch.setattr(type(server.cluster._publisher), "publish_attributes", refuse)
            counting = asyncio.ensure_future(count_turns())
            with pytest.raises(Stopped):
                await asyncio.wait_for(server.cluster.publish("one", ()), PATIENCE_SECONDS)
            counting.cancel()

    turns = []
    run(scenario())

    assert len(set(refusals)) == 3


def test_without_a_leader_publishing_waits(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            server.cluster.on_leader_change(0, is_self=False)
            log_end = server.raft.last_index
            publishing = asyncio.ensure_future(server.cluster.publish("one", ()))
            await server.service.wait_linearizable()
            assert server.raft.last_index == log_end and not publishing.done()
            server.cluster.on_leader_change(server.member_id, is_self=True)
            await publishing

    run(scenario())


def test_the_leader_asks_the_peers_for_their_versions(tmp_path: Path) -> None:
    """The cluster version is the lowest one."""

    async def scenario() -> None:
        async with server_with_peer(tmp_path) as (server, peer):
            peer.answer = Response('{"etcdserver":"3.4.9","etcdcluster":"3.4.0"}')
            server.cluster.start(server.tasks)
            await until(lambda: server.membership.version == "3.4.0")

            assert ("GET", "/version") in {request[:2] for request in peer.requests}

    run(scenario())
