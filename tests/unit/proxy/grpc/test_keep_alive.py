"""Renewals of many clients over one stream."""

import asyncio

from etcdkit.base.errors import UNAVAILABLE
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.keep_alive import KeepAliveProxy, ProxiedKeepAlive
from tests.support.harness import free_port
from tests.support.patience import until
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.proxy.grpc.scripted_member import open_members, scripted_member


def renew(call: ProxiedKeepAlive, lease_id: int) -> None:
    call.on_message(rpc.LeaseKeepAliveRequest(ID=lease_id).SerializeToString())


def told(client: FakeCall) -> list[tuple[int, int]]:
    answers = map(rpc.LeaseKeepAliveResponse.FromString, client.take())
    return [(answer.ID, answer.TTL) for answer in answers]


def test_clients_share_a_stream_and_renewals_that_are_not_sent_yet() -> None:
    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            proxy = KeepAliveProxy(members, tasks)
            clients = [FakeCall(), FakeCall()]
            calls = [proxy.open(client) for client in clients]
            for call in calls:
                renew(call, 7)
            renew(calls[1], 8)
            await until(lambda: member.streams and len(member.streams[0].received) == 2)
            for lease_id in (7, 8):
                member.streams[0].send(rpc.LeaseKeepAliveResponse(ID=lease_id, TTL=9))
            await until(lambda: len(clients[1].written) == 2)
            assert [told(client) for client in clients] == [[(7, 9)], [(7, 9), (8, 9)]]

            calls[0].on_end()
            assert clients[0].status == (0, "")
            for call in calls:
                call.on_close(0)
            await until(lambda: member.streams[0].is_closed)
            assert len(member.streams) == 1

    asyncio.run(run())


def test_a_renewal_gets_no_answer_that_is_older_than_itself() -> None:
    """The lease is revoked while the member's first answer is on its way."""

    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            proxy = KeepAliveProxy(members, tasks)
            early, late = FakeCall(), FakeCall()
            renew(proxy.open(early), 7)
            await until(lambda: member.streams and member.streams[0].received)
            renew(proxy.open(late), 7)
            member.streams[0].send(rpc.LeaseKeepAliveResponse(ID=7, TTL=9))
            await until(lambda: early.written)
            assert (told(early), told(late)) == ([(7, 9)], [])

            await until(lambda: len(member.streams[0].received) == 2)
            member.streams[0].send(rpc.LeaseKeepAliveResponse(ID=7, TTL=0))
            await until(lambda: late.written)
            assert (told(early), told(late)) == ([], [(7, 0)])

    asyncio.run(run())


def test_a_renewal_is_sent_again_if_its_member_is_lost() -> None:
    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            client = FakeCall()
            renew(KeepAliveProxy(members, tasks).open(client), 7)
            await until(lambda: member.streams and member.streams[0].received)
            member.streams[0].call.fail(UNAVAILABLE, "stopping")
            await until(lambda: len(member.streams) == 2 and member.streams[1].received)
            member.streams[1].send(rpc.LeaseKeepAliveResponse(ID=7, TTL=9))
            await until(lambda: client.written)
            assert told(client) == [(7, 9)]

    asyncio.run(run())


def test_without_members_the_call_fails() -> None:
    async def run() -> None:
        async with open_members(f"127.0.0.1:{free_port()}") as (members, tasks):
            client = FakeCall()
            renew(KeepAliveProxy(members, tasks).open(client), 7)
            await until(lambda: client.status)
            assert client.status is not None and client.status[0] == UNAVAILABLE

    asyncio.run(run())
