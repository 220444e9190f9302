"""One connection of a server: gives the events of h2 to the calls, and sends what the calls have queued.

A step is one event of a call, or, if none waits, one received frame. A turn has as many steps as its time allows.
`states.py` has the states of a connection.
"""

from collections import OrderedDict, deque
from collections.abc import Callable
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from h2 import events
from h2.errors import ErrorCodes
from h2.exceptions import DenialOfServiceError, ProtocolError
from h2.settings import SettingCodes

from etcdkit.base.errors import EtcdError
from etcdkit.base.host import socket_options
from etcdkit.transport.gil import yield_to_threads
from etcdkit.transport.http2 import limits, states
from etcdkit.transport.http2.conduct import NEVER, Conduct, goaway_debug
from etcdkit.transport.http2.outcome import CONNECTION_LOST
from etcdkit.transport.http2.pure import frames
from etcdkit.transport.http2.pure.server.connection import ServerConnection
from etcdkit.transport.http2.pure.server.request import Fields, are_valid_trailers, read_request
from etcdkit.transport.http2.pure.server.stream import ServerStream
from etcdkit.transport.http2.states import change
from etcdkit.transport.http2.texts import peer_name

if TYPE_CHECKING:
    from etcdkit.transport.flow.pool import Pool
    from etcdkit.transport.flow.stalls import Holder
    from etcdkit.transport.http2.pure.server.endpoint import ServerEndpoint

# How much one flush collects before it writes.
WRITE_BYTES: Final = 65536
# A small frame takes h2 about as long as a large one, so it counts as this much of a turn's SENT_BYTES_MAX.
FRAME_COST_BYTES: Final = 4096
# A status can repeat the request's path, so the unsent control frames are limited by their size, too.
UNSENT_BYTES_MAX: Final = 1 << 20
# The fields of a rejected request count, too: h2 may be too slow to decode 50 large header blocks in a second.
FIELDS_PER_GLITCH: Final = 40


class ServerSession:
    def __init__(self, endpoint: ServerEndpoint) -> None:
        self.endpoint = endpoint
        self.h2 = ServerConnection(endpoint.streams_announced)
        self.conduct = Conduct(
            ping_interval_min=endpoint.ping_interval_min, ping_without_stream=endpoint.ping_without_stream
        )
        self.transport: Any = None
        self.bridge: Any = None  # opens requests that are not gRPC; None: they are refused
        self._life = states.LIFE_NEW
        self._turn = states.TURN_IDLE
        self._keepalive = states.KEEPALIVE_SILENT
        self.last_error: str | None = None
        self.running = 0  # handlers that have not ended
        self.zombies = 0  # of those, the ones whose stream is gone
        self.data_frames = 0  # sent
        self.uploaded_bytes = 0  # received with a grant
        self.stream_window_bytes = limits.STREAM_WINDOW_BYTES  # as last announced
        self._responses_begun = 0
        self._free_window_updates = limits.WINDOW_UPDATES_FREE
        self._sent_since_ping = 0  # HEADERS and DATA frames
        self._free_ping_at = NEVER
        self._crowded_bytes = 0  # what the account of calls had when it was last crowded; windows widen at half of it
        self._timed_id, self._timed_at = 0, 0.0  # the stream whose large message is timed
        self._open: dict[int, ServerStream] = {}
        self._last_accepted_id = 0
        self._events: deque[tuple[ServerStream, Callable[[], None]]] = deque()
        self._sending: OrderedDict[int, ServerStream] = OrderedDict()  # the calls with data, in turn
        self._turn_seconds = limits.TURN_SECONDS_MAX
        self._sent_bytes = 0  # since the last wait for a turn
        self._received_frames = 0
        self._is_reading = self._is_writable = True  # of the transport
        self._made_at = self._read_at = monotonic()
        self._headers_at = self._closing_at = self._pinged_at = 0.0

    @property
    def alive(self) -> bool:
        return self._life not in (states.LIFE_NEW, states.LIFE_STOPPED)

    @property
    def draining(self) -> bool:
        return self._life == states.LIFE_DRAINING

    @property
    def open_streams(self) -> int:
        return len(self._open)

    def open_calls(self) -> list[ServerStream]:
        return list(self._open.values())

    def peer_common_name(self) -> bytes | None:
        name: str | None = self.transport.get_extra_info("common_name")
        return None if name is None else name.encode()

    def find_holders(self, pool: Pool) -> list[tuple[Holder, int]]:
        return [(call, size) for call in self._open.values() if (size := call.count_held(pool))]

    # ---- asyncio protocol

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        self._life = change(self._life, states.LIFE_SERVING)
        self.peer = peer_name(transport)
        if (sock := transport.get_extra_info("socket")) is not None:
            socket_options.limit_unsent_bytes(sock, limits.SOCKET_UNSENT_BYTES)
        self.accounts = self.endpoint.budget.open_accounts(self.peer)
        self.endpoint.budget.stalls.connections[self] = self.endpoint.connected[self] = None
        self.flush()

    def data_received(self, data: bytes) -> None:
        if not self.alive:
            return
        self._keepalive = change(self._keepalive, states.KEEPALIVE_HEARD)
        try:
            self.h2.feed(data)
        except ProtocolError as error:
            self._terminate(error)
        self.flush()
        if len(data) >= limits.FULL_READ_BYTES:
            self._end_turn()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        if self not in self.endpoint.connected:
            return
        del self.endpoint.connected[self], self.endpoint.budget.stalls.connections[self]
        self._stop()
        self._work()
        self.endpoint.hooks.lost(self, exc)

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        self.flush()

    # ---- used by the calls

    def post(self, call: ServerStream, event: Callable[[], None]) -> None:
        """Run `event` in a later step, so that no handler is called while it calls us."""
        self._events.append((call, event))
        if self._turn != states.TURN_WORKING:
            self.endpoint.mark_dirty(self)

    def schedule(self, call: ServerStream) -> None:
        """The call may have data to send."""
        if call.queued_bytes:
            self._sending[call.id] = call
            self.endpoint.mark_dirty(self)

    def send_fields(self, call: ServerStream, fields: Fields, *, is_first: bool, is_last: bool) -> None:
        if is_first:
            self._responses_begun += 1
        self._sent_since_ping += 1
        self.h2.send_headers(call.id, fields, end_stream=is_last)
        self.h2.queue()
        self.endpoint.mark_dirty(self)

    def has_window(self, call: ServerStream) -> bool:
        return not call.is_gone and self.h2.streams[call.id].outbound_flow_control_window > 0

    def reset_call(self, call: ServerStream, error: int) -> None:
        if not call.is_gone:
            if self.alive:
                self.h2.reset_stream(call.id, error)
            self.end_call(call, error)

    def end_call(self, call: ServerStream, error: int) -> None:
        del self._open[call.id]
        self._sending.pop(call.id, None)
        self.endpoint.deadlines.pop(call, None)
        self.zombies += call.is_running
        call.become_gone(error)
        self.post(call, call.handle_close)

    def count_reset(self, *, had_response: bool) -> None:
        self.conduct.count_reset(had_response=had_response, responses=self._responses_begun)

    def begin_timing(self, call: ServerStream, size: int) -> None:
        """A message can move now. A connection times one large message at a time."""
        if size >= limits.TIMED_BYTES_MIN and not self._timed_id:
            self._timed_id, self._timed_at = call.id, monotonic()

    def end_timing(self, call: ServerStream, *, is_complete: bool) -> None:
        if self._timed_id == call.id:
            self._timed_id = 0
            self.accounts.set_prompt(is_complete and monotonic() < self._timed_at + limits.PROMPT_SECONDS_MAX)

    # ---- turns

    def flush(self) -> None:
        self._work()
        if self.alive:
            self._adjust_windows()
            self._send()
        self._update_reading()
        if self.draining and not self._open:
            self.close()

    def _work(self) -> None:
        if self._turn != states.TURN_IDLE:
            return
        if self.alive:  # the calls of a lost connection must end as fast as they began
            is_short = self.conduct.is_suspect or not self.accounts.streams.allows(0)
            self._turn_seconds = limits.SHORT_TURN_SECONDS_MAX if is_short else limits.TURN_SECONDS_MAX
        until = monotonic() + self._turn_seconds
        self._turn = change(self._turn, states.TURN_WORKING)
        try:
            while self._maybe_dispatch() or self._maybe_receive():
                if monotonic() > until and self.endpoint.loop is not None:
                    self._end_turn()
                    yield_to_threads()
                    break
        except ProtocolError as error:
            self._terminate(error)
        finally:
            if self._turn == states.TURN_WORKING:
                self._turn = change(self._turn, states.TURN_IDLE)

    def _end_turn(self) -> None:
        if self._turn != states.TURN_OVER and self.endpoint.loop is not None:
            self._turn = change(self._turn, states.TURN_OVER)
            self._update_reading()
            self.endpoint.loop.call_soon(self._begin_turn)

    def _begin_turn(self) -> None:
        self._turn = change(self._turn, states.TURN_IDLE)
        frames_before = self._received_frames
        self.flush()
        if self._received_frames > frames_before:
            self._end_turn()  # or the loop would read from the socket in this same turn

    def _is_clogged(self) -> bool:
        """Return whether the client sends but does not read. Each open call may have two frames waiting."""
        has_many = len(self.h2.output) > limits.UNSENT_FRAMES_MAX + 2 * len(self._open)
        return not self._is_writable and (has_many or self.h2.output_bytes > UNSENT_BYTES_MAX)

    def _update_reading(self) -> None:
        is_reading = self._turn != states.TURN_OVER and not self._is_clogged()
        if self.alive and is_reading != self._is_reading:
            self._is_reading = is_reading
            if is_reading:
                self.transport.resume_reading()
            else:
                self.transport.pause_reading()

    def _maybe_dispatch(self) -> bool:
        if not self._events:
            return False
        call, event = self._events.popleft()
        try:
            event()
        except Exception as error:
            if isinstance(error, EtcdError) and not call.answered and not (call.streaming and call.closed):
                call.fail(error.code, error.text)
            else:
                self.endpoint.hooks.failed(call, error)
        return True

    # ---- receiving

    def _maybe_receive(self) -> bool:
        if self._life == states.LIFE_STOPPED or self._is_clogged():
            return False
        if self.conduct.fault:
            raise DenialOfServiceError(self.conduct.fault)
        frame = self.h2.take_frame()
        if frame is None:
            return False
        self._received_frames += 1
        self._count_frame(frame)
        for event in self.h2.receive_frame(frame):
            if call := self._open.get(getattr(event, "stream_id", 0)):
                self._handle_call_event(call, event)
            else:
                self._handle_event(event)
        return True

    def _count_frame(self, frame: bytes) -> None:
        kind = frame[3]
        if kind == frames.HEADERS:
            self._headers_at = monotonic()
        elif kind == frames.RST_STREAM:  # h2 has no event if the reset crosses the end of its stream
            call = self._open.get(int.from_bytes(frame[5 : frames.HEADER_BYTES]))
            self.count_reset(had_response=call is None or call.is_started)
        elif kind == frames.WINDOW_UPDATE:
            self._free_window_updates -= 1
            if self._free_window_updates < 0:
                self.conduct.count_glitch()
        elif frames.is_needless(frame):
            self.conduct.count_glitch()

    def _count_ping(self) -> None:
        if self._sent_since_ping:
            self._sent_since_ping, self._free_ping_at = 0, monotonic()
        else:
            self.conduct.count_ping(
                free_ping_at=self._free_ping_at, has_calls=bool(self._open), is_bridged=self.bridge is not None
            )

    def _handle_event(self, event: events.Event) -> None:
        match event:
            case events.RequestReceived():
                self._accept(event.stream_id, list(event.headers))
            case events.PingReceived():
                self._count_ping()
            case events.RemoteSettingsChanged():
                for call in self._open.values():
                    self.schedule(call)
            case events.ConnectionTerminated():
                if self._accepts_calls():
                    self._life = change(self._life, states.LIFE_DRAINING)
                self.last_error = f"GOAWAY {event.error_code}"

    def _handle_call_event(self, call: ServerStream, event: events.Event) -> None:
        match event:
            case events.DataReceived():
                call.handle_data(event.data, event.flow_controlled_length)
            case events.StreamEnded():
                call.become_half_closed()
                self.post(call, call.deliver)
            case events.WindowUpdated():
                self.schedule(call)
            case events.TrailersReceived() if not are_valid_trailers(event.headers):
                call.reset(ErrorCodes.PROTOCOL_ERROR)
            case events.StreamReset():
                if not event.remote_reset:
                    self.conduct.count_glitch()
                self.end_call(call, event.error_code)

    def _accepts_calls(self) -> bool:
        return self._life in (states.LIFE_SERVING, states.LIFE_ANNOUNCED)

    def _accept(self, stream_id: int, fields: Fields) -> None:
        endpoint = self.endpoint
        request = read_request(fields, is_bridged=self.bridge is not None)
        # A client cannot know which handlers of its cancelled calls still run, so these have a limit of their own.
        is_full = len(self._open) >= endpoint.streams_announced or self.zombies >= endpoint.streams_max
        if self.draining:
            self.h2.reset_stream(stream_id, ErrorCodes.REFUSED_STREAM)
            self.count_reset(had_response=False)
        elif request is None or is_full:
            self.h2.reset_stream(stream_id, ErrorCodes.REFUSED_STREAM if is_full else ErrorCodes.PROTOCOL_ERROR)
            self.conduct.count_glitch(1 + len(fields) // FIELDS_PER_GLITCH)
        else:
            call = self._open[stream_id] = ServerStream(self, stream_id, request)
            self._last_accepted_id = stream_id
            self._free_window_updates += limits.WINDOW_UPDATES_PER_CALL
            if call.deadline is not None:
                endpoint.deadlines[call] = call.deadline
                endpoint.arm_timer()
            self.post(call, call.begin)

    def _adjust_windows(self) -> None:
        """Narrow all stream windows while the connection holds too much that came without a grant."""
        calls, wanted = self.accounts.calls, self.stream_window_bytes
        if calls.used_bytes and not calls.allows(0):
            self._crowded_bytes = calls.used_bytes
            wanted = limits.NARROW_WINDOW_BYTES
        elif 2 * calls.used_bytes < self._crowded_bytes:
            wanted = limits.STREAM_WINDOW_BYTES
        if wanted != self.stream_window_bytes:
            self.stream_window_bytes = wanted
            self.h2.send_settings({SettingCodes.INITIAL_WINDOW_SIZE: wanted})
            for call in self._open.values():  # a stream that has used more than a narrow window must go on
                if wanted == limits.NARROW_WINDOW_BYTES and not call.has_remote_end:
                    self.post(call, call.deliver)

    # ---- sending

    def _send(self) -> None:
        """Send a frame of each call in turn, while the windows and the transport accept them."""
        h2 = self.h2
        while self._sending and h2.outbound_flow_control_window > 0 and self._may_send():
            _, call = self._sending.popitem(last=False)
            size = min(h2.local_flow_control_window(call.id), frames.PAYLOAD_BYTES_MAX, call.queued_bytes)
            if size > 0:
                call.send_frame(size)
                self.data_frames += 1
                self._sent_since_ping += 1
                self._free_window_updates += limits.WINDOW_UPDATES_PER_DATA
                if call.queued_bytes:
                    self._sending[call.id] = call
            self._count_sent(max(size, FRAME_COST_BYTES))
            h2.queue()
            if h2.output_bytes >= WRITE_BYTES:
                self.transport.write(h2.take_output())
        h2.queue()
        if self.alive and self._is_writable and h2.output:
            self.transport.write(h2.take_output())

    def _may_send(self) -> bool:
        has_sent_enough = self._sent_bytes >= limits.SENT_BYTES_MAX and self.endpoint.loop is not None
        return self.alive and self._is_writable and (self.draining or not has_sent_enough)

    def _count_sent(self, size: int) -> None:
        if self._sent_bytes < limits.SENT_BYTES_MAX <= self._sent_bytes + size and self.endpoint.loop is not None:
            self.endpoint.loop.call_soon(self._send_rest)
        self._sent_bytes += size

    def _send_rest(self) -> None:
        self._sent_bytes = 0
        self.flush()

    # ---- the end

    def maybe_drop(
        self,
        now: float,
        *,
        preface_seconds: float,
        headers_seconds: float,
        keepalive_seconds: float,
        keepalive_timeout_seconds: float,
    ) -> bool:
        """Drop the connection if it has exceeded a time limit. Ping it if it is silent."""
        if self._keepalive == states.KEEPALIVE_HEARD:
            self._keepalive = change(self._keepalive, states.KEEPALIVE_SILENT)
            self._read_at = now
        if not self.h2.has_settings and now - self._made_at > preface_seconds:
            self.abort("no preface and SETTINGS in time")
        elif self.h2.block_frames and now - self._headers_at > headers_seconds:
            self.abort("a header block was not ended in time")
        elif self._is_clogged() and now - self._read_at > limits.BLOCKED_SECONDS_MAX:
            self.abort("the peer sends, but does not read")
        elif self._closing_at and now - self._closing_at > headers_seconds:
            self.abort("the peer does not let the connection end")
        elif self._keepalive == states.KEEPALIVE_PINGED and now - self._pinged_at > keepalive_timeout_seconds:
            self.abort("no answer to a keepalive ping")
        else:
            if (
                self.alive
                and self._keepalive == states.KEEPALIVE_SILENT
                and 0 < keepalive_seconds < now - self._read_at
            ):
                self._keepalive = change(self._keepalive, states.KEEPALIVE_PINGED)
                self._pinged_at = now
                self.h2.ping(bytes(8))
                self.endpoint.mark_dirty(self)
            return False
        return True

    def announce_shutdown(self) -> None:
        if self._life == states.LIFE_SERVING:
            self._life = change(self._life, states.LIFE_ANNOUNCED)
            self.h2.send_goaway(self.h2.HIGHEST_ALLOWED_STREAM_ID, ErrorCodes.NO_ERROR)
            self.endpoint.mark_dirty(self)

    def end_calls(self, code: int, text: str) -> None:
        for call in self.open_calls():
            if call.plain:
                self.reset_call(call, ErrorCodes.CANCEL)
            elif not call.answered and not call.closed:
                call.impose_end(code, text)

    def goaway(self) -> None:
        if self._accepts_calls():
            self._life = change(self._life, states.LIFE_DRAINING)
            self.h2.send_goaway(self._last_accepted_id, ErrorCodes.NO_ERROR)
            self.endpoint.mark_dirty(self)

    def close(self) -> None:
        if self.alive:
            self.transport.write(self.h2.take_output())
            self._stop()
            self.transport.close()

    def abort(self, reason: str) -> None:
        self.last_error = reason
        self._stop()
        self.transport.abort()

    def _terminate(self, error: ProtocolError) -> None:
        """End the connection because of the client's behaviour."""
        self.last_error = str(error)
        if not self._is_writable:
            self.abort(self.last_error)  # the GOAWAY would not reach it
            return
        self.h2.clear_outbound_data_buffer()  # h2's own GOAWAY
        self.h2.send_goaway(self._last_accepted_id, error.error_code, goaway_debug(self.last_error))
        self.close()

    def _stop(self) -> None:
        """Nothing more is read or sent. Free the calls now, and not when the client closes."""
        if not self.alive:
            return
        self._life = change(self._life, states.LIFE_STOPPED)
        self._closing_at = monotonic()
        for call in self.open_calls():
            self.end_call(call, CONNECTION_LOST)
        self.h2.release()
        self.endpoint.mark_dirty(self)

    # ---- for tests

    @property
    def held_bytes(self) -> int:
        return sum(call.input.held_bytes for call in self._open.values())

    @property
    def queued_bytes(self) -> int:
        return sum(call.queued_bytes for call in self._open.values())

    def check_invariants(self) -> None:
        assert self._sending.keys() <= self._open.keys()
        assert 0 <= self.zombies <= self.running
        assert self.held_bytes <= self.accounts.calls.used_bytes
        assert self.alive or not self._open
        for call in self._open.values():
            assert not call.is_gone
            call.check_invariants()
