"""The receiver: what the peer transport needs from the server it works for.

All calls come on the event loop. A message given to `receive` has passed the transport's checks: it comes from another
member, is addressed to this one and of a type that is sent over the network, and its sender was not removed.
"""

from collections.abc import Sequence
from typing import Protocol

from etcdkit.pb.raft_values import Message


class SnapshotRefused(Exception):
    """The received snapshot is not accepted. The sender gets the text."""


class Receiver(Protocol):
    """The server side of the peer transport. Methods that are not async must not block."""

    def receive(self, message: Message) -> None:
        """Step the message into raft, now or in this turn of the loop."""

    def is_removed(self, member_id: int) -> bool:
        """Return whether that member belonged to the cluster and was removed."""

    def report_unreachable(self, member_id: int) -> None:
        """A message to that member was lost. May be called during `PeerNetwork.send`."""

    def report_unsent(self, proposal: Message) -> None:
        """No byte of this MsgProp was sent, and none will be. May be called during `PeerNetwork.send`."""

    def report_down(self, member_id: int) -> None:
        """That member's process has exited, as far as the network can tell: see `down_check`."""

    def report_snapshot(self, member_id: int, ok: bool) -> None:
        """A snapshot was sent to that member, or could not be sent."""

    def on_removed_here(self) -> None:
        """A peer reports that this member was removed from the cluster: it must stop. May be called more than once."""

    def on_foreign_call(self, peer_urls: Sequence[str]) -> None:
        """A member of another cluster has called this one, and was refused. `peer_urls` are what it claims."""

    async def receive_snapshot(self, message: Message, path: str) -> bool:
        """Give raft a MsgSnap whose database file is at `path`, complete and synced.

        Return whether the file is needed; if not, the transport removes it. The sender gets its answer then. Raise
        SnapshotRefused if the snapshot is not useful here.
        """
