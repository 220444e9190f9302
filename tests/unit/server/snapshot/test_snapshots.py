"""Snapshots on a running server: its own when enough was applied, and one from a leader, which replaces the state."""

import shutil
from pathlib import Path

from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.pb.rpc_pb2 import PutRequest, RangeRequest, RangeResponse, WatchRequest, WatchResponse
from etcdkit.pb.rpc_pb2 import WatchCreateRequest as Create
from etcdkit.raft.constants import MSG_HEARTBEAT, MSG_SNAP
from etcdkit.server.server import Server
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import config_of, running_server
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.server.snapshot.leader_snapshot import (
    LEADER_PUTS,
    LEADER_TERM,
    LeaderSnapshot,
    add_peer,
    make_leader_snapshot,
)

WATCH = b"/etcdserverpb.Watch/Watch"


async def receive_snapshot(server: Server, directory: Path) -> LeaderSnapshot:
    """Give the server a snapshot of a later leader, as the transport does."""
    leader = await make_leader_snapshot(directory, joiner=server.membership.get_members()[0])
    await add_peer(server)
    path = shutil.copy(leader.path, server.recovered.snapshotter.db_file_path(leader.snapshot.index))
    message = Message(MSG_SNAP, server.member_id, leader.leader_id, LEADER_TERM, snapshot=leader.snapshot)
    assert await server.peers.receive_snapshot(message, str(path))
    older = Snapshot(b"", leader.snapshot.index - 1, leader.snapshot.term, leader.snapshot.conf_state)
    ignored = Message(MSG_SNAP, server.member_id, leader.leader_id, LEADER_TERM, snapshot=older)
    assert not await server.peers.receive_snapshot(ignored, "unused"), "another one is being installed"
    await until(lambda: server.raft.applied_index >= leader.snapshot.index and server.raft_loop.is_quiet)
    assert not await server.peers.receive_snapshot(message, str(path)), "raft ignores it the second time"
    return leader


def test_a_snapshot_is_created_when_enough_was_applied(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, snapshot_count=5) as (server, _):
            for _ in range(6):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            await until(
                lambda: any(name.suffix == ".snap" for name in (config_of(server).member_path / "snap").iterdir())
            )
            await until(lambda: not server.snapshots.is_busy)

    run(scenario())


def test_the_log_is_kept_while_snapshots_are_sent(tmp_path: Path) -> None:
    """The compactor asks the sender of the same server."""

    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            compactor, sender = server.snapshots._log_compactor, server.snapshots._sender
            assert not compactor._is_log_needed(1)
            sender.in_flight += 1
            assert compactor._is_log_needed(1)
            sender.in_flight -= 1

    run(scenario())


def test_stalls_of_the_disk_are_expected_while_snapshots_are_sent(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            sender, writes = server.snapshots._sender, server.raft_loop._writes
            sender.in_flight += 1
            await until(lambda: writes.expects_stalls)
            sender.in_flight -= 1
            await until(lambda: not writes.expects_stalls)

    run(scenario())


def test_watches_and_reads_continue_after_a_snapshot_of_the_leader(tmp_path: Path) -> None:
    """An earlier watcher gets the events that the snapshot brought, and the transport's peers follow it."""

    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            await server.service.call(kinds.PUT, PutRequest(key=b"mine"))
            call = FakeCall()
            watch = api.methods[WATCH].handler(call)
            create = WatchRequest(create_request=Create(key=b"of the leader", start_revision=2))
            watch.on_message(create.SerializeToString())
            await until(lambda: call.written != [])
            call.take()
            leader = await receive_snapshot(server, tmp_path / "leader")

            answer = server.store.range(RangeRequest(key=b"of the leader"))
            assert [kv.value for kv in RangeResponse.FromString(answer.body).kvs] == [b"19"]
            assert RangeResponse.FromString(server.store.range(RangeRequest(key=b"mine")).body).count == 0
            assert server.peers.network.peer_ids() == [leader.leader_id]
            assert server.snapshots.installing == 0

            def events() -> list[bytes]:
                answers = [WatchResponse.FromString(written) for written in call.written]
                return [event.kv.value for one in answers for event in one.events]

            # It had seen revision 2, which in the snapshot's history is the leader's first.
            await until(lambda: len(events()) >= LEADER_PUTS - 1)
            assert events() == [b"%d" % number for number in range(1, LEADER_PUTS)]
            assert call.status is None, "the call continues"
            watch.on_end()

    run(scenario())


def test_after_a_snapshot_the_server_follows_its_leader(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            leader = await receive_snapshot(server, tmp_path / "leader")
            index = leader.snapshot.index
            server.peers.receive(Message(MSG_HEARTBEAT, server.member_id, leader.leader_id, LEADER_TERM, commit=index))
            await until(lambda: server.raft_loop.is_quiet)

            assert (server.raft.leader_id, server.raft.is_leader) == (leader.leader_id, False)
            assert server.cluster._has_leader.is_set()
            assert not server.raft_loop.has_failed

    run(scenario())
