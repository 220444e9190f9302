"""Which way a message takes; test_network.py has the ways themselves."""

from pathlib import Path

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_APP, MSG_HEARTBEAT, MSG_HEARTBEAT_RESP, MSG_PROP
from tests.support.patience import until
from tests.support.transport.members import Both, Member, run


def test_streams_are_used_and_nothing_is_posted(tmp_path: Path) -> None:
    async def body() -> None:
        async with Both(tmp_path) as both:
            before = len(both.two.server.connections)
            both.one.network.send([Message(MSG_APP, 2, 1, 1), Message(MSG_HEARTBEAT, 2, 1, 1)])
            await until(lambda: len(both.two.recorder.received) == 2)
            # A probe may have come meanwhile; four posters have not.
            assert len(both.two.server.connections) <= before + 1

    run(body())


def test_a_heartbeat_response_overtakes_a_backlog_of_proposals(tmp_path):
    async def body():
        async with Both(tmp_path) as both:
            backlog = [Message(MSG_PROP, 2, 1, 1, entries=[Entry(data=bytes([n]) * 10**6)]) for n in range(40)]
            both.one.network.send(backlog)
            both.one.network.send([Message(MSG_HEARTBEAT_RESP, 2, 1, 1)])
            assert not both.one.recorder.unreachable
            received = both.two.recorder.received
            await until(lambda: len(received) == 41)
            assert received[-1].type == MSG_PROP
            assert [entry.data[0] for message in received for entry in message.entries] == list(range(40))
            assert both.two.network.metrics().received_appends == 0

    run(body())


def test_starting_and_stopping_is_logged_as_etcd_logs_it(tmp_path: Path) -> None:
    async def body() -> None:
        one = await Member(tmp_path / "1", 1).start()
        one.network.add_peer(2, ["http://127.0.0.1:1"])
        one.network.add_peer(2, ["http://127.0.0.1:2"])
        await one.stop()
        logged = one.logged()
        assert logged[:2] == ["starting remote peer", "started HTTP pipelining with remote peer"]
        assert logged.count("started stream writer with remote peer") == 2
        assert logged.count("started stream reader with remote peer") == 2
        assert logged.count("added remote peer") == 1
        assert logged.count("stopped stream reader with remote peer") == 2
        assert logged[-2:] == ["stopped remote peer", "removed remote peer"]

    run(body())
