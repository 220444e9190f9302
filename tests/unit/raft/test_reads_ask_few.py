"""With `reads_ask_few`, a read is confirmed by as few members as make a quorum, and never by fewer."""

import pytest

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_HEARTBEAT, MSG_HEARTBEAT_RESP, MSG_READ_INDEX, MSG_READ_INDEX_RESP
from tests.unit.raft.network import Network, reads_of


def led_by_1(voters, learners=0):
    network = Network(voters, learners=learners, reads_ask_few=True, check_quorum=False)
    network.elect(1)
    return network


def ask(network, member, context):
    """Give the leader the request of `member`; return what it sends."""
    network.messages.clear()
    network.deliver(Message(MSG_READ_INDEX, to=1, from_=member, entries=[Entry(data=context)]))
    return list(network.messages)


def answer(network, member, heartbeat):
    """Give the leader the answer of `member` to a heartbeat; return the members that get their index."""
    network.messages.clear()
    network.deliver(Message(MSG_HEARTBEAT_RESP, to=1, from_=member, term=1, context=heartbeat.context))
    return [message.to for message in network.messages if message.type == MSG_READ_INDEX_RESP]


def test_of_three_the_leader_answers_a_voter_at_once():
    assert [(m.type, m.to, m.index) for m in ask(led_by_1(3), 2, b"a")] == [(MSG_READ_INDEX_RESP, 2, 2)]


@pytest.mark.parametrize("member", [4, 9], ids=["learner", "stranger"])
def test_other_members_are_no_witnesses(member):
    network = led_by_1(3, learners=1)
    heartbeats = ask(network, member, b"a")

    assert {message.type for message in heartbeats} == {MSG_HEARTBEAT}
    assert answer(network, 4, heartbeats[0]) == []
    assert answer(network, 2, heartbeats[0]) == [member]


def test_of_five_the_voter_that_asks_counts_once_and_only_for_its_own_read():
    network = led_by_1(5)
    ask(network, 2, b"earlier")
    heartbeat = ask(network, 3, b"later")[0]

    assert answer(network, 2, heartbeat) == [3]
    assert answer(network, 2, heartbeat) == []


def test_a_joint_configuration_needs_both_majorities():
    network = led_by_1(5)
    membership = network.peers[1].node.raft.tracker.membership
    membership.incoming, membership.outgoing = {1, 2, 3}, {1, 4, 5}
    heartbeat = ask(network, 2, b"a")[0]

    assert answer(network, 3, heartbeat) == []
    assert answer(network, 4, heartbeat) == [2]


def test_a_late_answer_for_a_repeated_request_confirms_no_newer_read():
    network = led_by_1(5)
    old = ask(network, 2, b"repeated")[0]
    assert answer(network, 3, old) == [2]
    ask(network, 4, b"newer")
    ask(network, 2, b"repeated")

    assert answer(network, 5, old) == []


def test_a_follower_of_a_later_term_drops_the_response():
    network = led_by_1(3)
    [response] = ask(network, 2, b"a")
    network.messages.clear()
    network.cut = {1}
    network.elect(3)
    network.cut = set()

    network.deliver(response)

    assert reads_of(network, 2) == []


def test_the_leader_asks_the_fastest_until_it_is_late_or_a_tick_passes():
    network = led_by_1(3)
    leader = network.peers[1]
    race = ask(network, 1, b"first")
    assert [message.to for message in race] == [2, 3]
    answer(network, 3, race[0])

    assert [message.to for message in ask(network, 1, b"second")] == [3]
    leader.node.ask_all_again()
    leader.take_ready()
    assert [message.to for message in network.messages] == [3, 2, 3]
    answer(network, 2, network.messages[1])
    assert reads_of(network, 1) == [(2, b"first"), (2, b"second")]

    answer(network, 2, ask(network, 1, b"another race")[0])
    assert [message.to for message in ask(network, 1, b"fourth")] == [2]
    network.tick()
    assert [message.to for message in ask(network, 1, b"after a tick")] == [2, 3]
