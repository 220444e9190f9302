"""The queue behind locks and elections, on a whole member without listeners."""

import asyncio
from contextlib import aclosing
from pathlib import Path

from etcdkit.api.v3.queue_calls import local_queue
from etcdkit.client.rpc.request import put_request, txn_request
from etcdkit.pb import rpc_pb2
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.unit.api.v3.fake_call import FakeCall


def test_places_are_taken_in_order_and_given_up(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            queue = local_queue(api.local, FakeCall(), b"q")
            first, second = await queue.enter(0), await queue.enter(0, b"value")
            assert server.state.lessor.leases()
            assert first.key == b"q/%x" % first.lease
            assert (await queue.enter(first.lease)).revision == first.revision
            assert await queue.wait_turn(first) == first.header
            turn = asyncio.ensure_future(queue.wait_turn(second))
            await until(lambda: server.watches.watcher_count == 1)
            assert not turn.done()
            left = await queue.leave(first.key, first.revision)
            assert await turn == left
            assert (await queue.first()).kvs[0].value == b"value"
            assert await queue.wait_turn(first) is None
            assert await queue.wait_turn(second) is not None
            await until(lambda: server.watches.watcher_count == 0)

    run(scenario())


def test_a_cancelled_waiter_leaves_no_key_and_no_watcher(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            queue = local_queue(api.local, FakeCall(), b"q")
            first, second = await queue.enter(0), await queue.enter(0)
            turn = asyncio.ensure_future(queue.wait_turn(second))
            await until(lambda: server.watches.watcher_count == 1)
            turn.cancel()
            await asyncio.wait({turn})
            assert (await queue.first()).count == 1
            assert await queue.wait_turn(first) is not None
            assert server.watches.watcher_count == 0

    run(scenario())


def test_a_waiter_survives_the_compaction_of_the_deletion_that_it_waits_for(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            queue = local_queue(api.local, FakeCall(), b"q")
            first, second = await queue.enter(0), await queue.enter(0)
            await queue.leave(first.key, first.revision)
            compact = rpc_pb2.CompactionRequest(revision=server.store.current_revision).SerializeToString()
            await api.local.unary(b"/etcdserverpb.KV/Compact", compact, FakeCall())
            await queue._wait_deleted(first.key, 1)
            assert await queue.wait_turn(second) == second.header

    run(scenario())


def test_observers_see_every_value_of_every_first(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            queue = local_queue(api.local, FakeCall(), b"q")
            async with aclosing(queue.observe()) as leaders:
                seen = asyncio.ensure_future(anext(leaders))
                await until(lambda: server.watches.watcher_count == 1)
                first, second = await queue.enter(0, b"1"), await queue.enter(0, b"2")
                assert (await seen).kvs[0].value == b"1"
                put = put_request(first.key, b"changed", lease=first.lease)
                await queue.txn(txn_request(success=[put]))
                assert (await anext(leaders)).kvs[0].value == b"changed"
                await queue.leave(first.key, first.revision)
                assert (await anext(leaders)).kvs[0].key == second.key
            await until(lambda: server.watches.watcher_count == 0)

    run(scenario())
