"""Proposals of other members that raft cannot accept now: during a leader transfer, or until the next leader is known.

Upstream drops them during a transfer, and their clients wait for the timeout. Here they go to raft again afterwards:

    the transfer was aborted    this member appends them
    another member leads        raft forwards those without a term, which upstream followers send. It drops those that
                                are bound to the old term: their proposers retry them (see `inflight_proposals`)

For raft, the wait is a delay of the network.
"""

from collections import deque
from typing import Final

from etcdkit.pb.raft_values import Message
from etcdkit.raft.sizes import payload_size

# Upstream's maxPendingProposals, and room for a few of the largest requests.
HELD_MESSAGES_MAX: Final = 4096
HELD_BYTES_MAX: Final = 16 << 20
# One for the transfer, and up to two for an election. Much later, no client would wait for the result.
HELD_ELECTION_TIMEOUTS_MAX: Final = 3


class HeldProposals:
    """A bounded queue of MsgProp."""

    def __init__(self, election_ticks: int) -> None:
        self._ticks_max = HELD_ELECTION_TIMEOUTS_MAX * election_ticks
        self._now_ticks = 0
        self._held: deque[tuple[int, Message]] = deque()  # with the tick at which each is dropped
        self._size_bytes = 0

    @property
    def is_empty(self) -> bool:
        return not self._held

    def add(self, message: Message) -> None:
        """Keep a message, or drop it if the queue is full."""
        if len(self._held) < HELD_MESSAGES_MAX and self._size_bytes < HELD_BYTES_MAX:
            self._held.append((self._now_ticks + self._ticks_max, message))
            self._size_bytes += payload_size(message.entries)

    def tick(self) -> None:
        self._now_ticks += 1
        while self._held and self._held[0][0] <= self._now_ticks:
            self.take_first()

    def take_first(self) -> Message:
        _, message = self._held.popleft()
        self._size_bytes -= payload_size(message.entries)
        return message
