"""The outbox keeps the order of messages, and limits the entries of a turn."""

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_APP
from etcdkit.server.consensus.outbox import ENTRIES_PER_TURN, Outbox


def append_of(count: int) -> Message:
    return Message(MSG_APP, entries=[Entry()] * count)


def take_sizes(outbox: Outbox) -> list[int]:
    return [len(message.entries) for message in outbox.take()]


def test_small_messages_leave_together() -> None:
    outbox = Outbox()
    outbox.add([append_of(0)])
    outbox.add([append_of(2), append_of(1)])

    assert take_sizes(outbox) == [0, 2, 1]
    assert outbox.is_empty


def test_entries_above_the_limit_wait_for_the_next_turn_with_all_behind_them() -> None:
    outbox = Outbox()
    outbox.add([append_of(count) for count in (ENTRIES_PER_TURN - 1, 2 * ENTRIES_PER_TURN, 0, 1, 0)])

    assert take_sizes(outbox) == [ENTRIES_PER_TURN - 1, 2 * ENTRIES_PER_TURN, 0]
    assert take_sizes(outbox) == [] and not outbox.is_empty
    outbox.begin_turn()
    assert take_sizes(outbox) == [1, 0]
