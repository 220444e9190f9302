"""What a restarted member does while it still applies its log."""

import asyncio
import itertools
import json
from contextlib import asynccontextmanager

import pytest

from etcdkit.base.errors import NotCapable
from etcdkit.base.invariant import InvariantError
from etcdkit.embed.grpc_methods import build_grpc_api
from etcdkit.embed.ops import ServerOps
from etcdkit.embed.peer_api import build_peer_api
from etcdkit.pb.rpc_pb2 import LeaseGrantRequest, PutRequest
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.members.change import add_change
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.http1.server import HttpServer
from tests.support.event_loop import run, until
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.member_on_disk import open_member
from tests.unit.proxy.grpc.proxied_call import ProxiedCall
from tests.unit.server.snapshot.sending import FOLLOWER, HeldNetwork, Leader

pytestmark = pytest.mark.slow

LEASE = 7
# The log has the founding entry, the leader's first one, a learner, the version, a lease, and then puts.
HELD_AT = 10


async def write_log(directory):
    """Return the last index and term. The end of the log has a newer term, a v2 key and a published name."""
    async with open_member(directory) as member:
        await member.elect()
        member.raft.propose_conf_change(add_change(FOLLOWER))
        member.raft_loop.schedule()
        await member.service.propose_v2_put("/0/version", "3.5.0")
        await member.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=LEASE, TTL=60))
        await member.put(30)
    async with open_member(directory) as member:
        await member.elect()
        await member.v2_keys.call(RequestV2("PUT", "/1/late", "x"), recheck=always_permitted)
        await member.publish(("http://127.0.0.1:1",))
        await member.service.call(kinds.PUT, PutRequest(key=b"last"))
        return member.raft.applied_index, member.raft.term


@asynccontextmanager
async def replaying(directory):
    """Yield a member whose replay stands still after HELD_AT, and the function that ends this."""
    seconds = itertools.count()  # each entry takes a turn
    settings = {"stopwatch": lambda: float(next(seconds)), "network_type": HeldNetwork, "is_started": False}
    async with open_member(directory, **settings) as member:
        applier, is_held = member.state.applier, True

        class HeldApplier:
            def apply_entry(self, entry):
                return None if is_held and entry.index > HELD_AT else applier.apply_entry(entry)

        def release():
            nonlocal is_held
            is_held = False

        member.raft_loop._applier = HeldApplier()
        member.api = build_grpc_api(member, member.settings, member.loop)
        await member.start_without_timers(
            ApiListener(on_status_change=member.api.interceptors.refresh, recheck=lambda call_id: None)
        )
        await until(lambda: member.raft.applied_index == HELD_AT)
        member.raft.campaign()
        await until(lambda: member.raft.leader_id)
        assert member.replay.is_running
        try:
            yield member, release
        finally:
            release()


def test_a_snapshot_for_a_follower_waits_and_then_has_all_parts(tmp_path):
    async def scenario():
        last_index, last_term = await write_log(tmp_path)
        async with replaying(tmp_path) as (member, release):
            leader = Leader(member)
            sending = leader.begin()
            for _ in range(100):
                await asyncio.sleep(0)
            assert not member.backend._jobs, "the export has begun"
            release()
            await leader.wait_carried(1)
            leader.network.done[0](True)
            await sending
            snapshot = leader.network.carried[0][0].snapshot
            tree = V2Store()
            tree.recovery(snapshot.data)

            assert (snapshot.index, snapshot.term) in [(last_index, last_term), (last_index + 1, last_term + 1)]
            assert tree.find_value("/1/late") == "x"

    run(scenario())


def test_an_export_refuses_parts_of_different_indexes(tmp_path):
    async def scenario():
        last_index, _ = await write_log(tmp_path)
        async with replaying(tmp_path) as (member, _):
            with pytest.raises(InvariantError, match=f"store of index {last_index}, and the rest of index {HELD_AT}"):
                Leader(member).sender._describe_state()

    run(scenario())


def test_the_member_is_alive_and_has_metrics(tmp_path):
    async def scenario():
        await write_log(tmp_path)
        async with replaying(tmp_path) as (member, _):
            await ServerOps(member).check_read(serializable=True)
            assert b"\netcd_server_proposals_applied_total %d\n" % HELD_AT in ServerOps(member).metrics_text()

    run(scenario())


def test_the_time_of_leases_starts_with_the_leaders_first_entry(tmp_path):
    async def scenario():
        await write_log(tmp_path)
        async with replaying(tmp_path) as (member, release):
            lessor, much_later = member.state.lessor, member.leases.clock() + 1e6
            assert lessor.expired(much_later, 1) == []
            release()
            await until(lambda: member.raft.applied_term == member.raft.term)

            assert await member.leases.primary.renew(LEASE) == 60
            assert lessor.expired(much_later, 1) == [LEASE]

    run(scenario())


def test_the_peer_port_shows_no_state_from_the_middle_of_the_log(tmp_path):
    async def scenario():
        await write_log(tmp_path)
        async with replaying(tmp_path) as (member, release):
            http = HttpServer(build_peer_api(member), loop=member.loop)
            tcp = await member.loop.create_server(http.connection, "127.0.0.1", 0)

            async def get(path):
                url = f"http://127.0.0.1:{tcp.sockets[0].getsockname()[1]}{path}"
                return json.loads((await fetch(url, method="GET", timeout_seconds=PATIENCE_SECONDS)).body)

            def list_members():
                call = ProxiedCall(b"")
                member.api.methods[b"/etcdserverpb.Cluster/MemberList"].handler(call)
                return call

            try:
                members = asyncio.ensure_future(get("/members"))
                assert (await get("/version"))["etcdcluster"] == "not_decided"
                assert list_members().status == (NotCapable.code, NotCapable.text)
                release()

                assert ["http://127.0.0.1:1"] in [each.get("clientURLs") for each in await members]
                assert (await get("/version"))["etcdcluster"] == "3.5.0"
                assert b"http://127.0.0.1:1" in list_members().answer
            finally:
                tcp.close()
                http.abort()
                await tcp.wait_closed()

    run(scenario())
