"""One call, as its handler sees it (`grpc.call.Call`): gRPC's framing, and the call's claims on the memory budget.

Rules
  * Handlers run only in the methods that the session dispatches: `begin`, `deliver`, `handle_drain`, `handle_close`.
  * Header fields go to h2 at once. Messages wait in `output` for the windows, and trailers wait for the messages.
  * Unless the call is `closed`, h2 accepts frames for it.
  * Only this class changes the call's states, and only as `states.py` allows.
"""

from collections.abc import Callable, Sequence
from time import monotonic
from typing import TYPE_CHECKING, Any, Final, Protocol

from h2.errors import ErrorCodes

from etcdkit.base.errors import CANCELED, DEADLINE_EXCEEDED, UNKNOWN
from etcdkit.base.invariant import InvariantError
from etcdkit.transport.flow.sizes import CALL_BYTES, PROGRESS_BYTES, REQUEST_COPIES
from etcdkit.transport.http2 import limits, outcome, states
from etcdkit.transport.http2.pure.server.buffers import ReceivedBytes, UnsentBytes
from etcdkit.transport.http2.pure.server.methods import PureStreamMethod
from etcdkit.transport.http2.pure.stream import PREFIX
from etcdkit.transport.http2.states import change
from etcdkit.transport.http2.texts import percent_encode

if TYPE_CHECKING:
    from etcdkit.transport.flow.budget import Accounts
    from etcdkit.transport.flow.pool import Claim, Pool
    from etcdkit.transport.grpc.call import StreamHandler
    from etcdkit.transport.http2.conduct import Conduct
    from etcdkit.transport.http2.pure.server.connection import ServerConnection
    from etcdkit.transport.http2.pure.server.endpoint import ServerEndpoint
    from etcdkit.transport.http2.pure.server.request import Fields, RequestFields

# A call with a shorter grpc-timeout is refused before its handler.
TIMEOUT_SECONDS_MIN: Final = 1e-6
_TRAILERS_OK: Final = [(b"grpc-status", b"0"), (b"grpc-message", b"")]


class ServerStreamOwner(Protocol):
    """What a call needs of its session. `ServerSession` describes each part."""

    endpoint: ServerEndpoint
    h2: ServerConnection
    conduct: Conduct
    accounts: Accounts
    peer: str
    bridge: Any
    running: int
    zombies: int
    data_frames: int
    uploaded_bytes: int
    stream_window_bytes: int

    def peer_common_name(self) -> bytes | None: ...
    def post(self, call: ServerStream, event: Callable[[], None]) -> None: ...
    def schedule(self, call: ServerStream) -> None: ...
    def send_fields(self, call: ServerStream, fields: Fields, *, is_first: bool, is_last: bool) -> None: ...
    def has_window(self, call: ServerStream) -> bool: ...
    def reset_call(self, call: ServerStream, error: int) -> None: ...
    def end_call(self, call: ServerStream, error: int) -> None: ...
    def count_reset(self, *, had_response: bool) -> None: ...
    def begin_timing(self, call: ServerStream, size: int) -> None: ...
    def end_timing(self, call: ServerStream, *, is_complete: bool) -> None: ...


class ServerStream:
    def __init__(self, session: ServerStreamOwner, stream_id: int, request: RequestFields) -> None:
        self.session = self.connection = session
        self.id = stream_id
        self.peer = session.peer
        self.accounts = session.accounts
        self.path = request.path
        self.encoding = request.encoding
        self.plain = request.content_type is None  # not gRPC: bytes are passed on unchanged
        self._request = request
        self._method = None if self.plain else session.endpoint.methods.get(self.path)
        self.streaming = self.plain or isinstance(self._method, PureStreamMethod)
        self.deadline = None if request.timeout_seconds is None else monotonic() + request.timeout_seconds
        self.user: object = None
        self.may_stall = False
        self.message: Any = None  # of a unary call, once it is complete
        self.refusal = self.refused_value = self.error = 0
        self._stream_state = states.STREAM_OPEN
        self._input_state = states.INPUT_READING
        self._output_state = states.OUTPUT_NONE
        self._handler_state = states.HANDLER_NONE
        self.input, self.output = ReceivedBytes(self.accounts.calls), UnsentBytes()
        self._handler: StreamHandler | None = None
        self._claim: Claim | None = None  # for the message being received, and a unary request until its answer
        self._pending_bytes = 0  # of a unary call: its fixed cost, and its request unless `_claim` covers it
        self._is_writer_waiting = False  # the handler must get `on_drain`
        self._trailers = _TRAILERS_OK
        self._begun_at = 0.0

    def __del__(self) -> None:
        """If a handler dropped a cancelled call without answering it, the call ends here."""
        if self._handler_state == states.HANDLER_RUNNING:
            self._stop_running()

    # ---- states

    @property
    def closed(self) -> bool:
        return self._stream_state == states.STREAM_GONE or self._output_state == states.OUTPUT_IMPOSED

    @property
    def answered(self) -> bool:
        return self._output_state in (states.OUTPUT_ENDED, states.OUTPUT_IMPOSED)

    @property
    def is_started(self) -> bool:
        return self._output_state != states.OUTPUT_NONE

    @property
    def is_running(self) -> bool:
        return self._handler_state == states.HANDLER_RUNNING

    @property
    def is_gone(self) -> bool:
        return self._stream_state == states.STREAM_GONE

    @property
    def has_remote_end(self) -> bool:
        return self._stream_state == states.STREAM_HALF_CLOSED

    def become_half_closed(self) -> None:
        self._stream_state = change(self._stream_state, states.STREAM_HALF_CLOSED)

    def become_gone(self, error: int) -> None:
        self._stream_state = change(self._stream_state, states.STREAM_GONE)
        self.error = int(error)

    def check_invariants(self) -> None:
        if self.answered:
            assert self._input_state == states.INPUT_OVER
            assert self.queued_bytes or self.is_gone, "the status follows the last message at once"
        if self._handler is not None:
            assert self.streaming and self.is_running
        if self._handler_state != states.HANDLER_NONE and not self.streaming:
            assert self._input_state == states.INPUT_OVER

    # ---- the interface for handlers

    @property
    def queued_bytes(self) -> int:
        return self.output.size_bytes

    def headers(self) -> Fields:
        return list(self._request.metadata)

    def metadata(self, name: bytes) -> bytes | None:
        for found, value in self._request.metadata:
            if found == name:
                return value
        return None

    def peer_common_name(self) -> bytes | None:
        return self.session.peer_common_name()

    def pause_reading(self) -> None:
        if self._input_state == states.INPUT_READING:
            self._input_state = change(self._input_state, states.INPUT_PAUSED)

    def resume_reading(self) -> None:
        if self._input_state == states.INPUT_PAUSED:
            self._input_state = change(self._input_state, states.INPUT_READING)
            self.session.post(self, self.deliver)

    def respond(self, message: bytes | list[bytes]) -> None:
        size = len(message) if isinstance(message, bytes) else sum(map(len, message))
        if not (self.closed or self.answered or self.streaming):
            account = self.output.account = self.accounts.for_response(size)
            if size > CALL_BYTES and account.pool.maybe_shed(account, size):
                self.shed()
            else:
                self.session.begin_timing(self, size)
        self.write(message)
        self.finish()

    def fail(self, code: int, text: str) -> None:
        self.finish(code, text)

    def start(self) -> None:
        if not self.is_started and not self.closed:
            encoding = [] if self.encoding is None else [(b"grpc-encoding", self.encoding)]
            self._send_head([*self._make_head(), *encoding])

    def start_plain(self, status: bytes, fields: Sequence[tuple[bytes, bytes]]) -> None:
        if not self.is_started and not self.closed and self.plain:
            self._send_head([(b":status", status), *fields])

    def write(self, message: bytes | list[bytes]) -> bool:
        if self.closed or self.answered:
            return False
        self.start()
        if self.encoding is not None:
            message = self.session.endpoint.hooks.deflate(message)
        pieces = [message] if isinstance(message, bytes) else message
        if self._method is not None:
            size = sum(map(len, pieces))
            self._method.messages_sent += 1
            self._method.bytes_sent += size
            pieces = [PREFIX.pack(self.encoding is not None, size), *pieces]
        account, had_unsent = self.output.account, self.queued_bytes > 0
        self.output.add(pieces)
        self.session.schedule(self)
        is_crowded = had_unsent and account is not None and not account.allows(0)
        if is_crowded or self.queued_bytes > limits.HIGH_MARK_BYTES:
            self._is_writer_waiting = True
            return False
        return True

    def finish(self, code: int = 0, text: str = "") -> None:
        self._drop_upload()
        if not self.closed:
            if self.answered:
                raise InvariantError(f"call {self.path!r} is ended twice, now with code {code}")
            had_head = self.is_started
            self._output_state = change(self._output_state, states.OUTPUT_ENDED)
            self.session.endpoint.deadlines.pop(self, None)
            if code or text:
                self._trailers = [(b"grpc-status", b"%d" % code), (b"grpc-message", percent_encode(text))]
            self._count_end(code)
            if not self.queued_bytes:
                self._send_end(had_head=had_head)
        if not self.streaming:
            self._stop_running()

    def reset(self, error: int = ErrorCodes.CANCEL) -> None:
        if not self.is_gone:
            self.session.conduct.count_glitch()  # a reset that the client caused costs as much as its own
            self.session.reset_call(self, error)

    # ---- the memory budget

    @property
    def progress(self) -> int:
        """See `flow.stalls.Holder`. A stream that only waits for its turn on a slow link has that of its connection."""
        if self.input.granted_bytes:
            return self.session.uploaded_bytes // PROGRESS_BYTES
        return self.output.sent_bytes + (self.session.data_frames if self.session.has_window(self) else 0)

    def count_held(self, pool: Pool) -> int:
        """Return the bytes of `pool` that are freed only if the client goes on."""
        if self.may_stall:
            return 0
        if self.input.granted_bytes and self._claim is not None and self._claim.account.pool is pool:
            return self._claim.size
        return self.queued_bytes if self.output.account is not None and self.output.account.pool is pool else 0

    def shed(self) -> None:
        """Go's client repeats a call after REFUSED_STREAM, and resumes a watch after INTERNAL_ERROR."""
        has_begun = self.is_running or self.is_started
        self.session.reset_call(self, ErrorCodes.INTERNAL_ERROR if has_begun else ErrorCodes.REFUSED_STREAM)
        self._drop_upload()
        self.output.clear()

    def _maybe_claim(self, size: int) -> bool:
        """Return whether there is room for a request now; if not, `_on_granted` follows."""
        if self._claim is None or self._claim.size < REQUEST_COPIES * size:
            self._release_claim()
            budget, account = self.session.endpoint.budget, self.accounts.uploads
            if budget.lacks_token(self._request.metadata) and self.peer_common_name() is None:
                account = self.accounts.anonymous
            self._claim = account.claim(REQUEST_COPIES * size, self._on_granted)
        return self._claim.is_granted

    def _on_granted(self) -> None:
        if not self.streaming and self._input_state == states.INPUT_PAUSED:
            self._input_state = change(self._input_state, states.INPUT_READING)
        self.session.post(self, self.deliver)

    def _release_claim(self) -> None:
        if self._claim is not None:
            self._claim.release()
            self._claim = None
            self.input.set_grant(0)

    def _count_pending(self) -> None:
        """A unary request stays in memory until the stream is closed and the handler has ended."""
        size = 0
        if self._handler_state == states.HANDLER_RUNNING or self._stream_state != states.STREAM_GONE:
            size = CALL_BYTES + self._request.size_bytes + (0 if self._claim else len(self.message or b""))
        self.accounts.calls.add(size - self._pending_bytes)
        self._pending_bytes = size

    def _drop_upload(self) -> None:
        self._input_state = change(self._input_state, states.INPUT_OVER)
        if self.input.data:
            self.input.drop(len(self.input.data))
        if self.message is None:
            self._release_claim()

    # ---- the request

    def begin(self) -> None:
        """All header fields have arrived."""
        method, timeout, calls = self._method, self._request.timeout_seconds, self.accounts.calls
        if self.closed:
            return
        if method is None:
            if self.plain:
                self._open()
            else:
                self._refuse(outcome.UNKNOWN_METHOD)
        elif self.encoding not in (None, b"gzip"):
            self._refuse(outcome.BAD_ENCODING)
        elif timeout is not None and timeout < TIMEOUT_SECONDS_MIN:
            self._refuse(outcome.EXPIRED)
        elif self.streaming:
            self._open()
        elif not method.is_urgent and not calls.allows(0) and calls.pool.maybe_shed(calls, 0):
            self.shed()
            self.session.count_reset(had_response=False)  # a client that goes on and on is a flood
        else:
            self._count_pending()

    def handle_data(self, data: bytes, window_bytes: int) -> None:
        if self._input_state != states.INPUT_OVER:
            self.input.add(data, window_bytes)
            if self.input.granted_bytes:
                self.session.uploaded_bytes += len(data)
            self.session.post(self, self.deliver)

    def deliver(self) -> None:
        """Give the handler what has arrived, and let the client send more."""
        while self._is_reading() and (message := self._take_message()) is not None:
            if self._handler is not None:
                self._handler.on_message(message)
            else:
                self._start_unary(message)
        calls = self.accounts.calls
        if self._is_reading() and self.has_remote_end:
            self._handle_end()
        elif self.closed or self._input_state == states.INPUT_OVER:
            return
        elif self.input.held_bytes > CALL_BYTES and calls.pool.maybe_shed(calls, 0):
            self.shed()
        elif not self.has_remote_end and (size := self.input.take_window_update(self.session.stream_window_bytes)):
            self.session.h2.increment_flow_control_window(size, self.id)

    def _is_reading(self) -> bool:
        return self._input_state == states.INPUT_READING and not self.closed

    def _take_message(self) -> bytes | None:
        """Return the next message if it is complete. End the call if it is not acceptable."""
        data = self.input.data
        if self.plain:
            body = bytes(data)
            self.input.drop(len(body))
            return body or None
        if len(data) < PREFIX.size:
            return None
        flag, size = PREFIX.unpack_from(data)
        if size > self.session.endpoint.message_bytes_max:  # grpc-go checks the size before the flag
            self._refuse(outcome.TOO_LARGE, size)
        elif flag > 1:
            self._refuse(outcome.BAD_FLAG, flag)
        elif flag and self.encoding is None:
            self._refuse(outcome.NO_ENCODING)
        elif len(data) >= PREFIX.size + size:
            return self._take_complete(size, is_compressed=bool(flag))
        elif not self.input.granted_bytes and 2 * len(data) >= self.session.stream_window_bytes:
            if self._maybe_claim(size):  # announcing a size gets no grant
                self.input.set_grant(PREFIX.size + size)
                self.session.begin_timing(self, size)
        return None

    def _take_complete(self, size: int, *, is_compressed: bool) -> bytes | None:
        assert self._method is not None
        message: bytes | None = bytes(memoryview(self.input.data)[PREFIX.size : PREFIX.size + size])
        self.session.end_timing(self, is_complete=True)
        if is_compressed:
            message = self.session.endpoint.hooks.inflate(self, message)
            if message is None:
                self.session.conduct.count_glitch(limits.BAD_COMPRESSION_COST)
                return None
            if not self.streaming and len(message) > CALL_BYTES and not self._maybe_claim(len(message)):
                self.pause_reading()  # it waits in its compressed form
                return None
        self.input.drop(PREFIX.size + size)
        if self._claim is not None and (self.streaming or not self._claim.is_granted):
            self._release_claim()
        self._method.messages_received += 1
        self._method.bytes_received += size
        return message

    def _handle_end(self) -> None:
        self._input_state = change(self._input_state, states.INPUT_OVER)
        if self.input.data:
            self._refuse(outcome.TRUNCATED)
        elif self._handler is not None:
            self._handler.on_end()
        else:
            self._refuse(outcome.NO_MESSAGE)

    def _refuse(self, reason: int, value: int = 0) -> None:
        self.refusal, self.refused_value = reason, value
        if reason not in (outcome.UNKNOWN_METHOD, outcome.EXPIRED):  # only these come from correct clients
            self.session.conduct.count_glitch()
        self.session.endpoint.hooks.refused(self)

    # ---- the handler

    def _start_unary(self, message: bytes) -> None:
        assert self._method is not None
        self.message = message
        self._drop_upload()
        self._start_running()
        self._count_pending()
        self._method.handler(self)

    def _open(self) -> None:
        if self._method is None or not self._method.may_stall:
            self.output.account = self.accounts.streams
        self._start_running()
        try:
            self._handler = self.session.bridge(self) if self._method is None else self._method.handler(self)
        finally:
            if self._handler is None:
                self._input_state = change(self._input_state, states.INPUT_OVER)
                self._stop_running()

    def _start_running(self) -> None:
        self._handler_state = change(self._handler_state, states.HANDLER_RUNNING)
        self.session.running += 1
        if self._method is not None:
            self._method.count_begun(self.metadata(b"client-api-version"))
            self._begun_at = monotonic()

    def _stop_running(self) -> None:
        if self._handler_state == states.HANDLER_RUNNING:
            self._handler_state = change(self._handler_state, states.HANDLER_ENDED)
            self.session.running -= 1
            self.session.zombies -= self.is_gone
        self._release_claim()
        if self._pending_bytes:
            self._count_pending()

    def _count_end(self, code: int) -> None:
        if self._method is not None:
            self._method.count_ended(code)
            if self._begun_at and self._method.observe is not None:
                self._method.observe(monotonic() - self._begun_at)

    def handle_drain(self) -> None:
        if self._handler is not None and not self.closed:
            self._handler.on_drain()

    def handle_close(self) -> None:
        if not self.answered:
            self._count_end(CANCELED)
        self.session.end_timing(self, is_complete=not self.error and self.output.sent_bytes >= limits.TIMED_BYTES_MIN)
        self._drop_upload()
        self.output.clear()
        handler, self._handler = self._handler, None  # a reference cycle would wait for the garbage collector
        try:
            if handler is not None:
                handler.on_close(self.error)
        finally:
            if self.streaming or not self.is_running:
                self._stop_running()

    # ---- the response

    def end_late(self) -> None:
        """3.5.1 translates the deadline error of a unary handler; that of a stream reaches the client as Unknown."""
        if not self.closed:
            self.impose_end(UNKNOWN if self.streaming else DEADLINE_EXCEEDED, "context deadline exceeded")

    def impose_end(self, code: int, text: str) -> None:
        """Answer in the handler's place."""
        self.finish(code, text)
        self._output_state = change(self._output_state, states.OUTPUT_IMPOSED)

    def send_frame(self, room_bytes: int) -> None:
        self.session.h2.send_data(self.id, self.output.take(room_bytes))
        if self._is_writer_waiting and self.queued_bytes <= limits.LOW_MARK_BYTES:
            self._is_writer_waiting = False
            self.session.post(self, self.handle_drain)
        if self.answered and not self.queued_bytes:
            self._send_end(had_head=True)

    def _make_head(self) -> Fields:
        return [(b":status", b"200"), (b"content-type", self._request.content_type or b"")]

    def _send_head(self, fields: Fields) -> None:
        self._output_state = change(self._output_state, states.OUTPUT_STARTED)
        self.session.send_fields(self, fields, is_first=True, is_last=False)

    def _send_end(self, *, had_head: bool) -> None:
        if self.plain and had_head:
            self.session.h2.end_stream(self.id)
        else:
            head = [] if had_head else self._make_head()
            self.session.send_fields(self, [*head, *self._trailers], is_first=not had_head, is_last=True)
        if self.has_remote_end:
            self.session.end_call(self, ErrorCodes.NO_ERROR)
        else:
            self.session.reset_call(self, ErrorCodes.NO_ERROR)  # the client need not send the rest
