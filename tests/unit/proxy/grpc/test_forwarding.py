"""Calls that only pass through."""

import asyncio

from etcdkit.base.errors import NOT_FOUND, EtcdError
from etcdkit.client.rpc.method import KV_PUT, SNAPSHOT_PATH
from etcdkit.proxy.grpc.forwarding import Forwarding
from tests.support.patience import until
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.proxy.grpc.proxied_call import ProxiedCall, ask
from tests.unit.proxy.grpc.scripted_member import open_members, scripted_member


def test_a_question_and_its_answer_or_error() -> None:
    def refuse(_: bytes) -> bytes:
        raise EtcdError("not here", NOT_FOUND)

    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            method = Forwarding(members, tasks).unary(is_repeatable=True)
            member.answers[KV_PUT.path] = lambda message: message * 2
            assert await ask(method, ProxiedCall(KV_PUT.path, b"x", token=b"t")) == b"xx"
            assert member.calls == [(KV_PUT.path, b"x", b"t")]
            member.answers[KV_PUT.path] = refuse
            call = ProxiedCall(KV_PUT.path)
            method.handler(call)
            await until(lambda: call.status)
            assert call.status == (NOT_FOUND, "not here")

    asyncio.run(run())


def test_a_stream_waits_for_its_client_and_ends_with_it() -> None:
    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            client = FakeCall(room=1)
            client.path = SNAPSHOT_PATH
            handler = Forwarding(members, tasks).stream().handler(client)
            handler.on_message(b"")
            handler.on_end()
            await until(lambda: member.streams)
            for piece in (b"1", b"2"):
                member.streams[0].call.write(piece)
            await until(lambda: client.written)
            assert client.take() == [b"1"]
            client.room = 9
            handler.on_drain()
            await until(lambda: client.written)
            handler.on_close(8)
            await until(lambda: member.streams[0].is_closed)

    asyncio.run(run())


def test_large_messages_for_a_slow_client_wait_at_the_member():
    async def run():
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            client = FakeCall(room=1)
            client.path = SNAPSHOT_PATH
            handler = Forwarding(members, tasks).stream().handler(client)
            handler.on_message(b"")
            await until(lambda: member.streams)
            source = member.streams[0].call
            for _ in range(40):
                source.write(bytes(500_000))
            source.finish()
            for _ in range(100):  # enough round trips for all of them
                await members.unary(KV_PUT.path, b"")
            assert source.queued_bytes > 10_000_000

            client.room = 99
            handler.on_drain()
            await until(lambda: client.status)
            assert len(client.take()) == 40

    asyncio.run(run())
