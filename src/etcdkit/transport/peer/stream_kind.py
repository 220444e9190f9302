"""The two kinds of streams between members, with their names, paths and codecs."""

from typing import Final

from etcdkit.transport.peer.frames import LINK_HEARTBEAT_FRAME, FrameEncoder, FrameReader, MessageFrames
from etcdkit.transport.peer.msgapp import MSGAPP_LINK_HEARTBEAT_FRAME, MsgAppEncoder, MsgAppFrames

STREAM_PREFIX: Final = "/raft/stream/"


class StreamKind:
    """One of the two kinds. `name` is the name in etcd's log."""

    def __init__(self, name: str, path: str, link_heartbeat: bytes, waiting_bytes_max: int) -> None:
        self.name = name
        self.path = path
        self.link_heartbeat = link_heartbeat
        self.waiting_bytes_max = waiting_bytes_max

    def encoder(self) -> FrameEncoder:
        """Return the encoder of a new connection."""
        return MsgAppEncoder() if self is MSGAPP_STREAM else FrameEncoder()

    def decoder(self, *, local: int, remote: int) -> FrameReader:
        """Return the decoder of a new connection."""
        return MsgAppFrames(local=local, remote=remote) if self is MSGAPP_STREAM else MessageFrames()


# raft may have 512 appends of 1 MiB in flight to a follower. What a fast network cannot send within a second is enough
# to keep it busy; more would only delay the newest append.
MSGAPP_STREAM: Final = StreamKind("stream MsgApp v2", STREAM_PREFIX + "msgapp", MSGAPP_LINK_HEARTBEAT_FRAME, 64 << 20)
# Heartbeats, votes and their responses are small: only a peer that does not read reaches this limit.
MESSAGE_STREAM: Final = StreamKind("stream Message", STREAM_PREFIX + "message", LINK_HEARTBEAT_FRAME, 8 << 20)
STREAM_KINDS: Final = (MSGAPP_STREAM, MESSAGE_STREAM)
