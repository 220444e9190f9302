"""The outbox: raft's messages that have not been given to the network yet.

A message waits here for one of two reasons. It only carries a new commit index, and can share a write with the next
one. Or the turn has sent many entries already: a follower that catches up may get 4 MiB at once, and to encode these
14,000 entries takes 30 ms.

Messages leave in the order in which they came. For raft, the wait is a delay of the network. Its window of appends
limits what can wait here.

While writes follow each other, a new commit index waits for a millisecond, unless a follower's client waits for it.
Followers neither write nor acknowledge it (raft/following.py). So sequential puts cost each follower one message
instead of two. The price: followers may apply a millisecond later, and a lost acknowledgement is noticed only at the
next heartbeat.
"""

from typing import Final

from etcdkit.pb.raft_values import Message

# The message that passes this number still leaves: it cannot be split.
ENTRIES_PER_TURN: Final = 3000


class Outbox:
    """The waiting messages to all peers."""

    __slots__ = ("_messages", "_entries_sent")

    def __init__(self) -> None:
        self._messages: list[Message] = []
        self._entries_sent = 0  # in this turn

    @property
    def is_empty(self) -> bool:
        return not self._messages

    def add(self, messages: list[Message]) -> None:
        self._messages.extend(messages)

    def begin_turn(self) -> None:
        self._entries_sent = 0

    def take(self) -> list[Message]:
        """Remove and return the messages that may still leave in this turn."""
        count = 0
        for message in self._messages:
            if message.entries and self._entries_sent >= ENTRIES_PER_TURN:
                break
            self._entries_sent += len(message.entries)
            count += 1
        taken, self._messages = self._messages, self._messages[count:]
        if self._messages:
            del taken[count:]
        return taken
