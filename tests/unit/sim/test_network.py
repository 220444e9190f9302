"""Messages arrive as copies, late, twice or not at all."""

import random
from dataclasses import replace

from etcdkit.pb.raft_values import Entry, Message, Snapshot
from etcdkit.raft.constants import MSG_APP, MSG_PROP, MSG_SNAP
from sim.settings import Settings
from sim.trace import Trace
from sim.world.backend import Tables
from sim.world.clock import Schedule
from sim.world.network import Network, copy_message, describe
from tests.unit.sim.worlds import CALM


class Inbox:
    """A member that keeps what the network tells it."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self.tables: list[Tables | None] = []
        self.unreachable: list[int] = []
        self.disconnects: list[int] = []
        self.removals = 0

    def receive(self, message: Message, tables: Tables | None) -> None:
        self.messages.append(message)
        self.tables.append(tables)

    def report_unreachable(self, member_id: int) -> None:
        self.unreachable.append(member_id)

    def disconnected(self, member_id: int) -> None:
        self.disconnects.append(member_id)

    def learn_of_removal(self) -> None:
        self.removals += 1


def make_network(settings: Settings = CALM) -> tuple[Schedule, Network, dict[int, Inbox]]:
    schedule = Schedule()
    inboxes = {1: Inbox(), 2: Inbox()}

    def find(member: int) -> Inbox | None:
        return inboxes.get(member)

    return schedule, Network(schedule, Trace(schedule), random.Random(1), settings, find), inboxes


def append(kind: int = MSG_APP) -> Message:
    return Message(kind, to=2, from_=1, term=3, entries=[Entry(3, 9, 0, b"x", request="mine")])


def test_a_copy_arrives_that_shares_nothing_with_the_sender() -> None:
    schedule, network, inboxes = make_network()
    sent = append()
    network.send(sent)
    schedule.run_until(1.0)
    [got] = inboxes[2].messages
    assert got is not sent and got.entries[0] is not sent.entries[0]
    assert got.entries == sent.entries and got.entries[0].request is None
    assert copy_message(sent).to_pb() == sent.to_pb()


def test_a_partition_lets_nothing_through_and_the_sender_may_notice() -> None:
    schedule, network, inboxes = make_network()
    network.cut.add((1, 2))
    for _ in range(20):
        network.send(append())
    schedule.run_until(1.0)
    assert inboxes[2].messages == [] and 0 < len(inboxes[1].unreachable) < 20
    assert set(inboxes[1].disconnects) == {2}
    network.heal()
    network.send(append())
    schedule.run_until(2.0)
    assert len(inboxes[2].messages) == 1


def test_a_member_that_is_down_is_disconnected() -> None:
    schedule, network, inboxes = make_network()
    del inboxes[2]
    network.send(append())
    schedule.run_until(1.0)
    assert inboxes[1].disconnects == [2]


def test_proposals_are_never_repeated() -> None:
    schedule, network, inboxes = make_network(replace(CALM, duplication=1.0))
    network.send(append())
    network.send(append(MSG_PROP))
    schedule.run_until(1.0)
    assert sorted(message.type for message in inboxes[2].messages) == [MSG_PROP, MSG_APP, MSG_APP]


def test_messages_are_lost_at_random() -> None:
    schedule, network, inboxes = make_network(replace(CALM, loss=0.5))
    for _ in range(100):
        network.send(append())
    schedule.run_until(1.0)
    assert 20 < len(inboxes[2].messages) < 80


def test_the_sender_of_a_snapshot_is_told_whether_it_arrived() -> None:
    schedule, network, inboxes = make_network()
    message = Message(MSG_SNAP, to=2, from_=1, term=3, snapshot=Snapshot(b"new", 7, 2))
    results: list[bool] = []
    tables: Tables = []
    network.send_snapshot(message, tables, results.append)
    schedule.run_until(2.0)
    [got] = inboxes[2].messages
    assert got.snapshot is not None and got.snapshot.index == 7 and inboxes[2].tables == [tables]
    network.cut.add((1, 2))
    network.send_snapshot(message, tables, results.append)
    schedule.run_until(4.0)
    assert results == [True, False]


def test_a_removed_member_learns_of_it_unless_it_is_cut_off() -> None:
    schedule, network, inboxes = make_network()
    network.tell_removed(1, 2)
    schedule.run_until(1.0)
    assert inboxes[2].removals == 1
    network.cut.add((1, 2))
    network.tell_removed(1, 2)
    schedule.run_until(2.0)
    assert inboxes[2].removals == 1


def test_a_message_is_described_in_columns() -> None:
    assert describe(append()) == "1>2 App            t3 i0/0 c0 +1"
