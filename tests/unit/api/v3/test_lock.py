"""The Lock service on a whole member: who holds, who waits, whose lease died."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.base.errors import UNKNOWN, EtcdError, Timeout
from etcdkit.embed.grpc_methods import GrpcApi
from etcdkit.pb import rpc_pb2
from etcdkit.pb.v3election_pb2 import CampaignRequest
from etcdkit.pb.v3lock_pb2 import LockRequest, LockResponse, UnlockRequest
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.unit.api.v3.fake_call import FakeCall

LOCK, UNLOCK = b"/v3lockpb.Lock/Lock", b"/v3lockpb.Lock/Unlock"


async def lock(api: GrpcApi, lease: int) -> LockResponse:
    request = LockRequest(name=b"l", lease=lease).SerializeToString()
    return LockResponse.FromString(await api.local.unary(LOCK, request, FakeCall()))


async def lease_call(
    api: GrpcApi, method: bytes, request: rpc_pb2.LeaseGrantRequest | rpc_pb2.LeaseRevokeRequest
) -> None:
    await api.local.unary(b"/etcdserverpb.Lease/" + method, request.SerializeToString(), FakeCall())


def test_the_second_gets_it_when_the_first_unlocks(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            first = await lock(api, 0)
            waiting = asyncio.ensure_future(lock(api, 0))
            await until(lambda: server.watches.watcher_count == 1)
            await api.local.unary(UNLOCK, UnlockRequest(key=first.key).SerializeToString(), FakeCall())
            second = await waiting
            assert second.key != first.key and second.header.revision > first.header.revision

    run(scenario())


def test_a_waiter_outlasts_reads_without_a_quorum(tmp_path):
    async def scenario():
        async with running_server(tmp_path) as (_, api):
            ranges = api.methods[b"/etcdserverpb.KV/Range"]
            serve = ranges.handler

            def time_out_once(call):
                ranges.handler = serve
                call.fail(Timeout.code, Timeout.text)

            ranges.handler = time_out_once
            assert (await lock(api, 0)).key.startswith(b"l/")
            assert ranges.handler is serve

    run(scenario())


def test_a_dead_lease_gets_no_lock(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            for lease in (1, 2):
                await lease_call(api, b"LeaseGrant", rpc_pb2.LeaseGrantRequest(ID=lease, TTL=100))
            await lock(api, 1)
            waiting = asyncio.ensure_future(lock(api, 2))
            await until(lambda: server.watches.watcher_count == 1)
            await lease_call(api, b"LeaseRevoke", rpc_pb2.LeaseRevokeRequest(ID=2))
            await lease_call(api, b"LeaseRevoke", rpc_pb2.LeaseRevokeRequest(ID=1))
            with pytest.raises(EtcdError, match="mutex: session is expired") as caught:
                await waiting
            assert caught.value.code == UNKNOWN

    run(scenario())


async def campaign(api, lease):
    request = CampaignRequest(name=b"l", lease=lease, value=b"v").SerializeToString()
    await api.local.unary(b"/v3electionpb.Election/Campaign", request, FakeCall())


@pytest.mark.slow(order=5)
@pytest.mark.parametrize("enter", [lock, campaign])
@pytest.mark.parametrize("is_held", [True, False])
def test_late_clean_ups_delete_the_key_unless_it_holds_the_lock(tmp_path, enter, is_held):
    """The first cancelled call has created the key, and the second has adopted it."""

    async def scenario():
        async with running_server(tmp_path) as (server, api):
            await lease_call(api, b"LeaseGrant", rpc_pb2.LeaseGrantRequest(ID=2, TTL=3600))
            holder = await lock(api, 0)
            txn, late = api.methods[b"/etcdserverpb.KV/Txn"], []
            handle = txn.handler
            for count in (1, 2):
                waiting = asyncio.ensure_future(enter(api, 2))
                await until(lambda: server.watches.watcher_count == 1)
                txn.handler = late.append
                waiting.cancel()
                await until(lambda count=count: len(late) == count and not server.watches.watcher_count)
                txn.handler = handle
            if is_held:
                await api.local.unary(UNLOCK, UnlockRequest(key=holder.key).SerializeToString(), FakeCall())
                await enter(api, 2)
            for clean_up in late:
                assert not api.dispatcher.is_wanted(api.dispatcher.take_call_id(clean_up))  # so it is never retried
                handle(clean_up)
                await clean_up.answer
            request = rpc_pb2.RangeRequest(key=b"l/2").SerializeToString()
            found = await api.local.unary(b"/etcdserverpb.KV/Range", request, FakeCall())
            assert rpc_pb2.RangeResponse.FromString(found).count == is_held

    run(scenario())


@pytest.mark.parametrize("enter", [lock, campaign])
@pytest.mark.parametrize("value", [b"my name", None], ids=["by the client", "by a repeated call"])
def test_a_cancelled_waiter_deletes_its_rewritten_key(tmp_path, enter, value):
    async def scenario():
        async with running_server(tmp_path) as (server, api):
            await lease_call(api, b"LeaseGrant", rpc_pb2.LeaseGrantRequest(ID=2, TTL=3600))
            holder = await lock(api, 0)
            waiting = asyncio.ensure_future(enter(api, 2))
            await until(lambda: server.watches.watcher_count == 1)
            rewrite = rpc_pb2.PutRequest(key=b"l/2", value=value, ignore_value=value is None, lease=2)
            await api.local.unary(b"/etcdserverpb.KV/Put", rewrite.SerializeToString(), FakeCall())
            txn, clean_ups = api.methods[b"/etcdserverpb.KV/Txn"], []
            handle, txn.handler = txn.handler, clean_ups.append
            waiting.cancel()
            await until(lambda: clean_ups)
            handle(clean_ups[0])
            await clean_ups[0].answer
            request = rpc_pb2.RangeRequest(key=b"l/", range_end=b"l0").SerializeToString()
            found = await api.local.unary(b"/etcdserverpb.KV/Range", request, FakeCall())
            assert [kv.key for kv in rpc_pb2.RangeResponse.FromString(found).kvs] == [holder.key]

    run(scenario())
