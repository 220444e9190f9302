"""Calls to the member itself and, over the peer port, to others. The token of the page's user goes along."""

from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from etcdkit.api.dashboard.member_calls import MemberCalls, PeerChannels
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import MemberIdentity
from tests.support.event_loop import run
from tests.support.server.running_server import running_services
from tests.unit.embed.served_ports import PORTS, served


async def no_metrics(member: rpc.Member) -> str:
    return ""


def no_tls() -> Any:
    raise AssertionError("no URL has https")


@asynccontextmanager
async def two_ways(folder: Path) -> AsyncIterator[tuple[MemberCalls, rpc.Member]]:
    """Yield calls of a member, and the same member as another one that is reached over its peer port."""
    async with running_services(folder, bcrypt_cost=4, **PORTS) as (server, services):
        async with served(services.muxes[2]) as address:
            peers = PeerChannels(no_tls, no_tls)
            identity = MemberIdentity(cluster_id=server.cluster_id, member_id=7)
            calls = MemberCalls(
                services._api.local, identity, peers, no_metrics, has_v2_keys=False, token="", address="127.0.0.1:1"
            )
            try:
                yield calls, rpc.Member(ID=server.member_id, peerURLs=[f"http://{address}"])
            finally:
                peers.close()


def test_another_member_is_asked_over_its_peer_port(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with two_ways(tmp_path) as (calls, other):
            own = await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())
            assert (await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), other)).leader == own.leader
            sizes = []
            for at in (None, other):
                async with aclosing(calls.stream(method.SNAPSHOT_PATH, rpc.SnapshotRequest(), at)) as messages:
                    sizes.append(len([message async for message in messages]))
            assert sizes[0] == sizes[1] > 0
            moved = rpc.Member(ID=other.ID, peerURLs=["http://127.0.0.1:1"], clientURLs=other.peerURLs)
            assert (await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), moved)).leader == own.leader
            with pytest.raises(EtcdError, match="no address that the dashboard can use"):
                await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), rpc.Member(ID=8))

    run(scenario())


def test_a_page_without_a_login_gets_nothing_by_the_members_certificates(tmp_path: Path) -> None:
    """A token is always sent: otherwise the name in the peers' certificate could count as the user."""

    async def scenario() -> None:
        async with two_ways(tmp_path) as (calls, other):
            await calls.call(method.USER_ADD, rpc.AuthUserAddRequest(name=b"root", password=b"x"))
            await calls.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=b"root"))
            await calls.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=b"root", role=b"root"))
            await calls.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
            with pytest.raises(EtcdError, match="user name is empty"):
                await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())
            with pytest.raises(EtcdError, match="invalid auth token"):
                await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), other)

            login = rpc.AuthenticateRequest(name=b"root", password=b"x")
            calls._token = (await calls.call(method.AUTH_AUTHENTICATE, login)).token
            for at in (None, other):
                assert (await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), at)).leader

    run(scenario())
