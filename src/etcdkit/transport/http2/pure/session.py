"""One connection: gives the events of h2 to the calls, and sends what the calls have queued.

request > waiting (for the next flush, and for the server's limit of streams) > open > over
"""

from collections.abc import Sequence
from itertools import islice
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from h2 import events
from h2.errors import ErrorCodes
from h2.exceptions import ProtocolError

from etcdkit.transport.http2.outcome import CONNECTION_LOST
from etcdkit.transport.http2.pure.connection import ClientH2Connection, Connection
from etcdkit.transport.http2.pure.stream import PureStream

if TYPE_CHECKING:
    from etcdkit.transport.grpc.call import StreamHandler
    from etcdkit.transport.http2.pure.endpoint import PureEndpoint

# h2 visits all open streams for each new one. Thousands of new calls at once would block the event loop for seconds.
OPENED_PER_TURN_MAX: Final = 100


class PureSession:
    def __init__(self, endpoint: PureEndpoint) -> None:
        self.endpoint = endpoint
        self.transport: Any = None
        self.alive = False
        self.draining = False
        self.last_error: str | None = None
        self._connection = ClientH2Connection(
            stream_window_bytes=endpoint.stream_window_bytes, connection_window_bytes=endpoint.connection_window_bytes
        )
        self._next_id = 1
        self.last_stream_id = 0  # later streams were not sent, or a GOAWAY has excluded them
        self._waiting: dict[PureStream, list[tuple[bytes, bytes]]] = {}  # with their headers, in the order of their ids
        self._open: dict[int, PureStream] = {}
        self._sending: dict[int, PureStream] = {}  # the open calls that have something to send
        self._is_writable = True
        self._is_flush_scheduled = False
        self._has_read = False  # since the last keepalive check
        self._read_at = monotonic()
        self._pinged_at: float | None = None  # of a keepalive ping that has no answer yet

    @property
    def open_streams(self) -> int:
        return len(self._open) + len(self._waiting)

    @property
    def peer_streams_max(self) -> int:
        return self._connection.remote_settings.max_concurrent_streams

    def open_calls(self) -> list[PureStream]:
        return [*self._open.values(), *self._waiting]

    def request(
        self,
        path: bytes,
        metadata: Sequence[tuple[bytes, bytes]],
        handler: StreamHandler,
        message: bytes | None,
        deadline: float,
    ) -> PureStream:
        if not self.alive or self.draining or self._next_id > Connection.HIGHEST_ALLOWED_STREAM_ID:
            raise ConnectionError("the connection takes no new calls")
        call = PureStream(self, self._next_id, handler, is_unary=message is not None, deadline=deadline)
        self._next_id += 2
        if message is not None:
            call.write(message)
            call.finish()
        self._waiting[call] = [(b":path", path), *self.endpoint.base_headers, *metadata]
        if deadline:
            self.endpoint.watch_deadlines()
        self._schedule_flush()
        return call

    def flush(self) -> None:
        self._is_flush_scheduled = False
        if not self.alive or not self._is_writable:
            return
        if self._waiting:
            self._open_waiting()
        for call in list(self._sending.values()):
            if call.send(self._connection):
                self._sending.pop(call.id, None)
        if output := self._connection.take_output():
            self.transport.write(output)
        if self.draining and not self.open_streams:
            self.close()

    def ping(self) -> None:
        if self.alive:
            self._connection.ping(bytes(8))
            self._schedule_flush()

    def expire(self, now: float) -> None:
        for call in self.open_calls():
            if call.deadline > now:
                self.endpoint.watch_deadlines()
            elif call.deadline:
                call.expired = True
                call.reset()

    def check_keepalive(self, now: float, *, seconds: float, timeout_seconds: float) -> None:
        if self._has_read:
            self._has_read = False
            self._read_at = now
            self._pinged_at = None
        elif self._pinged_at is None:
            if now - self._read_at > seconds:
                self._pinged_at = now
                self.ping()
        elif now - self._pinged_at > timeout_seconds:
            self.abort("no answer to a keepalive ping")

    def goaway(self) -> None:
        self.draining = True
        self._schedule_flush()

    def close(self) -> None:
        if self.alive:
            self.alive = False
            self.transport.close()

    def abort(self, reason: str) -> None:
        self.last_error = reason
        self.alive = False
        if self.transport is not None:
            self.transport.abort()

    # ---- asyncio protocol

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        self.alive = True
        self.endpoint.connected.append(self)
        self.flush()

    def data_received(self, data: bytes) -> None:
        if not self.alive:
            return
        self._has_read = True
        try:
            for event in self._connection.receive(data):
                self._handle_event(event)
        except ProtocolError as error:
            self.abort(f"HTTP/2 protocol error: {error}")
        self.flush()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        if self not in self.endpoint.connected:
            return
        self.alive = False
        self.endpoint.connected.remove(self)
        for call in self.open_calls():
            self.end_call(call, CONNECTION_LOST)
        self.endpoint.hooks.lost(self, exc)

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        self.flush()

    # ---- used by the calls

    def schedule(self, call: PureStream) -> None:
        """The call has something to send."""
        if call.id in self._open:
            self._sending[call.id] = call
            self._schedule_flush()

    def reset_call(self, call: PureStream, error: int) -> None:
        """End a call from our side, unless it is over."""
        if call in self._waiting:
            self.end_call(call, ErrorCodes.REFUSED_STREAM)
        elif call.id in self._open:
            if self.alive and not self._connection.streams[call.id].closed:
                self._connection.reset_stream(call.id, ErrorCodes.CANCEL)
            self.end_call(call, error)
            self._schedule_flush()

    def end_call(self, call: PureStream, error: int) -> None:
        self._waiting.pop(call, None)
        self._open.pop(call.id, None)
        self._sending.pop(call.id, None)
        call.handle_close(error)

    def _schedule_flush(self) -> None:
        if self.endpoint.loop is not None and self.alive and not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self.endpoint.loop.call_soon(self.flush)

    def _open_waiting(self) -> None:
        room = max(self.peer_streams_max - len(self._open), 0)
        count = min(room, len(self._waiting))
        if count > OPENED_PER_TURN_MAX and self.endpoint.loop is not None:
            count = OPENED_PER_TURN_MAX
            self._schedule_flush()
        for call in list(islice(self._waiting, count)):
            self._open[call.id] = self._sending[call.id] = call
            self.last_stream_id = call.id
            self._connection.send_headers(call.id, self._waiting.pop(call))

    def _handle_event(self, event: events.Event) -> None:
        if isinstance(event, events.ConnectionTerminated):
            self._handle_goaway(event)
        elif call := self._open.get(getattr(event, "stream_id", 0)):
            match event:
                case events.ResponseReceived() | events.TrailersReceived():
                    call.handle_headers(event.headers)
                case events.DataReceived():
                    call.handle_data(event.data, event.flow_controlled_length)
                case events.StreamEnded():
                    call.handle_end()
                case events.StreamReset():
                    self.end_call(call, event.error_code)

    def _handle_goaway(self, event: events.ConnectionTerminated) -> None:
        assert event.last_stream_id is not None
        self.draining = True
        self.last_error = f"GOAWAY {event.error_code}"
        self.last_stream_id = min(self.last_stream_id, event.last_stream_id)
        for call in self.open_calls():
            if call.id > self.last_stream_id:
                self.end_call(call, ErrorCodes.REFUSED_STREAM)
