"""What the transport reports as certain: a peer that has exited, and a proposal that was never sent."""

import asyncio

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_HEARTBEAT, MSG_PROP
from etcdkit.transport.peer.down_check import PAUSES_SECONDS
from etcdkit.transport.peer.settings import Timeouts
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport.members import Both, Member, run, until


def proposal():
    return Message(MSG_PROP, to=2, from_=1, term=3, entries=[Entry(data=b"put")])


def test_a_peer_is_reported_each_time_that_it_exits(tmp_path):
    async def scenario():
        async with Both(tmp_path) as both:
            for count in (1, 2):
                await both.two.stop()
                await until(lambda count=count: len(both.one.recorder.down) == count)
                both.two = await Member(tmp_path / "two", 2, port=both.two.port).start()
                both.two.network.add_peer(1, [both.one.url])
                await until(both.are_attached)
            assert both.one.recorder.down == [2, 2]

    run(scenario())


def test_a_peer_whose_proxy_restarts_is_not_down(tmp_path):
    """Its port refuses connections, but those that it has dialled stay."""

    async def scenario():
        async with Both(tmp_path, timeouts=Timeouts(read_seconds=PATIENCE_SECONDS)) as both:
            both.two.listener.close()
            both.two.server.abort()
            await until(lambda: not both.one.network.is_active(2))
            await asyncio.sleep(sum(PAUSES_SECONDS))
            assert both.one.recorder.down == []

    run(scenario())


def test_a_peer_is_not_down_while_one_of_its_urls_accepts(tmp_path):
    async def scenario():
        async with Both(tmp_path) as both:
            both.one.network.update_peer(2, [f"http://127.0.0.1:{free_port()}", both.two.url])
            both.two.network.remove_peer(1)
            check = both.one.network.find_peer(2)._down_check
            await until(lambda: check._task is not None and check._task.done())
            assert both.one.recorder.down == []

    run(scenario())


def test_a_proposal_is_unsent_if_the_connection_is_refused(tmp_path):
    async def scenario():
        one, message = await Member(tmp_path, 1).start(), proposal()
        one.network.add_peer(2, [f"http://127.0.0.1:{free_port()}"])
        one.network.send([Message(MSG_HEARTBEAT, to=2, from_=1), message])
        await until(lambda: len(one.recorder.unreachable) == 2)
        await one.stop()
        assert one.recorder.unsent == [message]

    run(scenario())


def test_a_proposal_is_not_unsent_if_only_its_response_is_lost(tmp_path):
    async def read_and_close(reader, writer):
        await reader.read(1)
        writer.close()

    async def scenario():
        async with await asyncio.start_server(read_and_close, "127.0.0.1", 0) as server:
            one = await Member(tmp_path, 1).start()
            one.network.add_remote(2, [f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
            one.network.send([proposal()])
            await until(lambda: bool(one.recorder.unreachable))
            await one.stop()
        assert one.recorder.unsent == []

    run(scenario())
