"""The connections of a member: to whom it sends, and whose messages it takes."""

import random

from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.raft.constants import MSG_APP, MSG_SNAP
from etcdkit.server.snapshot.export_stream import ExportStream
from sim.trace import Trace
from sim.world.backend_jobs import JobBackend
from sim.world.clock import ProcessLoop, Schedule, as_any
from sim.world.disk import Disk
from sim.world.network import Network
from sim.world.peers import EXTRA_AGE_SECONDS, VirtualPeers
from tests.unit.sim.worlds import CALM


class Receiver:
    """The server behind the connections."""

    def __init__(self) -> None:
        self.removed: set[int] = set()
        self.messages: list[Message] = []
        self.files: list[str] = []
        self.reports: list[tuple[int, bool]] = []

    def is_removed(self, member_id: int) -> bool:
        return member_id in self.removed

    def receive(self, message: Message) -> None:
        self.messages.append(message)

    async def receive_snapshot(self, message: Message, path: str) -> None:
        self.files.append(path)

    def report_snapshot(self, member_id: int, ok: bool) -> None:
        self.reports.append((member_id, ok))


def make_peers() -> tuple[Schedule, VirtualPeers, Receiver, Disk, Trace]:
    schedule = Schedule()
    trace, receiver, disk = Trace(schedule), Receiver(), Disk()
    loop = ProcessLoop(schedule, rate=1.0, on_killed=lambda: None)
    network = Network(schedule, trace, random.Random(1), CALM, lambda member: None)
    peers = VirtualPeers(1, as_any(receiver), network, loop, disk, on_send=lambda messages: None, versions={})
    return schedule, peers, receiver, disk, trace


def test_a_member_sends_only_to_those_that_it_knows() -> None:
    _, peers, _, _, trace = make_peers()
    messages = [Message(MSG_APP, to=2, from_=1), Message(MSG_APP, to=3, from_=1)]
    peers.add_peer(2, ())
    peers.send(messages)
    assert trace.counts["send"] == 1
    peers.remove_peer(2)
    peers.send(messages)
    assert trace.counts["send"] == 1


def test_messages_of_a_removed_member_are_refused() -> None:
    _, peers, receiver, _, trace = make_peers()
    receiver.removed = {3}
    assert peers.receive(Message(MSG_APP, to=1, from_=2), None)
    assert not peers.receive(Message(MSG_APP, to=1, from_=3), None)
    assert [message.from_ for message in receiver.messages] == [2]
    # Whoever sent something may be answered.
    peers.send([Message(MSG_APP, to=2, from_=1), Message(MSG_APP, to=3, from_=1)])
    assert trace.counts["send"] == 1


def test_it_knows_since_when_another_member_is_connected() -> None:
    schedule, peers, _, _, _ = make_peers()
    assert peers.active_since(2) is None
    for time in (1.0, 2.0):
        schedule.run_until(time)
        peers.receive(Message(MSG_APP, to=1, from_=2), None)
    assert peers.active_since(2) == 1.0 - EXTRA_AGE_SECONDS
    peers.disconnected(2)
    assert peers.active_since(2) is None


def test_the_database_of_a_snapshot_is_on_disk_before_raft_gets_the_message() -> None:
    schedule, peers, receiver, disk, _ = make_peers()
    peers.receive(Message(MSG_SNAP, to=1, from_=2, snapshot=Snapshot(b"", 7, 1)), [])
    assert 7 in disk.received and receiver.files == []
    schedule.run_until(1.0)
    assert receiver.files == ["7.snap.db"]


def test_a_snapshot_for_an_unknown_member_fails_at_once() -> None:
    schedule, peers, receiver, disk, _ = make_peers()
    backend = JobBackend(disk, interval_seconds=1.0, commit_seconds=0.5)
    export = ExportStream(backend)
    backend.poll(0.0)
    results: list[bool] = []
    message = Message(MSG_SNAP, to=2, from_=1, snapshot=Snapshot(b"", 7, 1))
    peers.send_snapshot(message, export, results.append)
    assert (results, receiver.reports) == ([False], [(2, False)])
    peers.add_peer(2, ())
    peers.send_snapshot(message, export, results.append)
    schedule.run_until(1.0)
    assert results == [False, False]  # it is down
