"""The body of a stream from a peer: decodes its frames as they arrive, and passes the messages on."""

import asyncio

from etcdkit.raft.constants import MSG_APP
from etcdkit.transport.http1.message import AnswerParser
from etcdkit.transport.peer.client import ANSWER_BODY_BYTES_MAX, PeerFailure
from etcdkit.transport.peer.frames import FrameError
from etcdkit.transport.peer.message_filter import MessageFilter
from etcdkit.transport.peer.stream_kind import MSGAPP_STREAM, StreamKind
from etcdkit.transport.peer.world import World


class StreamBody:
    """The answer on one connection. `attached` is done when the peer streams or refuses; `lost` tells why it ended."""

    def __init__(self, kind: StreamKind, member_id: int, *, world: World, message_filter: MessageFilter) -> None:
        self._member_id = member_id
        self._clock = world.loop.time
        self._counters = world.counters
        self._traffic = world.counters.traffic[member_id]
        self._message_filter = message_filter
        self._frames = kind.decoder(local=world.identity.member_id, remote=member_id)
        self._has_appends = kind is MSGAPP_STREAM
        self._refusal = bytearray()
        self.attached: asyncio.Future[None] = world.loop.create_future()
        self.lost: asyncio.Future[Exception] = world.loop.create_future()
        self.heard_at = world.loop.time()
        self.headers: dict[str, str] = {}
        self.status = 0

    @property
    def refusal_text(self) -> str:
        return self._refusal.decode("utf-8", "replace").strip()

    def on_head(self, head: AnswerParser) -> None:
        self.status = head.status
        self.headers = head.headers
        self.heard_at = self._clock()
        if self.status == 200:
            self._attach()

    def on_body(self, data: bytes) -> None:
        if self.lost.done():
            return
        if self.status != 200:
            self._refusal += data
            if len(self._refusal) > ANSWER_BODY_BYTES_MAX:
                self._end(PeerFailure("the response is too large"))
            return
        self._traffic.received_bytes += len(data)
        self.heard_at = self._clock()
        try:
            messages = self._frames.feed(data)
        except FrameError as error:
            self._end(error)
            return
        for message in messages:
            if self._has_appends and message.type == MSG_APP:
                self._counters.received_appends += 1
            self._message_filter.take_from_stream(message, self._member_id)

    def on_end(self) -> None:
        self._end(EOFError("EOF"))

    def on_lost(self, error: Exception) -> None:
        self._end(error)

    def _end(self, error: Exception) -> None:
        if not self.lost.done():
            self.lost.set_result(error)
        self._attach()

    def _attach(self) -> None:
        if not self.attached.done():
            self.attached.set_result(None)
