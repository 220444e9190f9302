"""The bounds of what a leader keeps for its followers."""

import pytest

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_PROP
from etcdkit.server.consensus.held_proposals import HELD_BYTES_MAX, HELD_MESSAGES_MAX, HeldProposals


@pytest.mark.parametrize(("size", "kept"), [(1, HELD_MESSAGES_MAX), (HELD_BYTES_MAX // 4, 4)])
def test_a_full_queue_drops_new_messages(size, kept):
    held, entries = HeldProposals(10), [Entry(data=bytes(size))]
    for _ in range(2):
        for number in range(kept + 1):
            held.add(Message(MSG_PROP, index=number, entries=entries))
        assert [held.take_first().index for _ in range(kept)] == list(range(kept))
        assert held.is_empty


def test_a_message_is_dropped_after_three_election_timeouts():
    held = HeldProposals(10)
    held.add(Message(MSG_PROP, entries=[Entry(data=b"put")]))
    for _ in range(30):
        assert not held.is_empty
        held.tick()
    assert held.is_empty
