"""A sampled call: it has a span, and usually a second one below it for its operation. Its answer ends both."""

from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic
from typing import Any, Final

import grpc
from opentelemetry.context import Context
from opentelemetry.trace import INVALID_SPAN, Span, StatusCode, Tracer, set_span_in_context

from etcdkit.api.tracing.operations import find_operation
from etcdkit.base import errors
from etcdkit.base.loop.isolation import isolated
from etcdkit.pb.rpc_pb2 import LeaseGrantRequest
from etcdkit.pb.rpc_table import BIDI_STREAM, RPC_BY_PATH
from etcdkit.transport.grpc.call import Call, StreamHandler

# Metadata by which a traced call is found behind the wrappers of other interceptors. No client can send such a name.
TRACED_CALL_KEY: Final = b":traced call"

_CODE_NAMES: Final = {each.value[0]: each.name for each in grpc.StatusCode}
# Only these mark a span as failed; the others are the caller's mistakes.
_SERVER_FAULTS: Final = {"UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"}
_WITHOUT_RAFT_RESULT: Final = {errors.CANCELED, errors.DEADLINE_EXCEEDED, errors.UNAVAILABLE}
STATUS_CHARACTERS_MAX: Final = 512


class TracedCall:
    """Implements `Call`."""

    def __init__(self, call: Call, tracer: Tracer, span: Span, parent: Span) -> None:
        """`span` ends with the call, and may be INVALID_SPAN. `parent` is that of its operations."""
        self.key = b"%x" % id(self)
        self.parent = parent
        self.spec = RPC_BY_PATH[call.path]
        self._call = call
        self._tracer = tracer
        self._span = span
        self._operation: Span = INVALID_SPAN
        self._proposing: Span = INVALID_SPAN
        self._has_ended = False

    @isolated("a span")
    def start_operation(self, message: bytes) -> None:
        if self._operation is INVALID_SPAN and (found := find_operation(self.spec.name, message)):
            name, attributes = found
            context = set_span_in_context(self.parent, Context())
            self._operation = self._tracer.start_span(name, context, attributes=attributes)

    @isolated("a span")
    def end_operation(self) -> None:
        self._operation.end()
        self._operation = INVALID_SPAN

    @isolated("a span")
    def note_proposal(self, request: object) -> None:
        if isinstance(request, LeaseGrantRequest):  # the member may have chosen the id
            self._operation.set_attribute("id", request.ID)
        if not self._has_ended:
            self._proposing = self._span if self._operation is INVALID_SPAN else self._operation
            self._proposing.add_event("Send raft proposal")

    @isolated("a span")
    def end(self, code: int, text: str = "") -> None:
        if self._has_ended:
            return
        self._has_ended = True
        if self._call.closed:  # the client does not get this answer
            deadline = self._call.deadline
            is_late = deadline is not None and deadline <= monotonic()
            code, text = errors.DEADLINE_EXCEEDED if is_late else errors.CANCELED, ""
        if code not in _WITHOUT_RAFT_RESULT:
            self._proposing.add_event("Receive raft result")
        self.end_operation()
        name = _CODE_NAMES[code]
        self._span.set_attribute("rpc.response.status_code", name)
        if name in _SERVER_FAULTS:
            self._span.set_status(StatusCode.ERROR, text[:STATUS_CHARACTERS_MAX])
        self._span.end()

    @contextmanager
    def ending_on_error(self) -> Iterator[None]:
        """The transport answers a handler's exception itself, not through this wrapper."""
        try:
            yield
        except errors.EtcdError as error:
            self.end(error.code, error.text)
            raise
        except Exception:
            self.end(errors.INTERNAL)
            raise

    # -- Call

    def respond(self, message: bytes | list[bytes]) -> None:
        self.end(errors.OK)
        self._call.respond(message)

    def fail(self, code: int, text: str) -> None:
        self.end(code, text)
        self._call.fail(code, text)

    def finish(self, code: int = 0, text: str = "") -> None:
        self.end(code, text)
        self._call.finish(code, text)

    @property
    def closed(self) -> bool:
        if self._call.closed:  # a handler that sees this may drop the call without an answer
            self.end(errors.CANCELED)
        return self._call.closed

    def metadata(self, name: bytes) -> bytes | None:
        return self.key if name == TRACED_CALL_KEY else self._call.metadata(name)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._call, name)


class TracedStream:
    """The StreamHandler of a sampled call."""

    def __init__(self, call: TracedCall, handler: StreamHandler) -> None:
        self._call = call
        self._handler = handler

    def on_message(self, message: bytes, /) -> None:
        self._call.start_operation(message)
        with self._call.ending_on_error():
            self._handler.on_message(message)
        if self._call.spec.form == BIDI_STREAM:  # it has any number of requests, whose spans must not pile up
            self._call.end_operation()

    def on_end(self) -> None:
        with self._call.ending_on_error():
            self._handler.on_end()

    def on_close(self, error: int, /) -> None:
        self._call.end(errors.CANCELED)
        self._handler.on_close(error)

    def on_drain(self) -> None:
        self._handler.on_drain()
