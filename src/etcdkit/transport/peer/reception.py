"""What the handlers of one peer port share: the totals of their uploads, and the counters by sender."""

from typing import Final

from etcdkit.transport.peer.network import PeerNetwork

# Failures of unknown senders are counted under one id, because they can claim any id.
STRANGER: Final = 0


class Reception:
    def __init__(self, network: PeerNetwork) -> None:
        self._network = network
        self.world = network.world
        self.message_filter = network.message_filter
        self.posted_bytes = 0  # of all posted messages that are being received
        self.snapshot_count = 0  # being received

    def count_received(self, sender: int, size_bytes: int) -> None:
        self.world.counters.traffic[self.known(sender)].received_bytes += size_bytes

    def count_failure(self, sender: int) -> None:
        self.world.counters.received_failures[self.known(sender)] += 1

    def known(self, sender: int) -> int:
        return sender if self._network.knows(sender) else STRANGER
