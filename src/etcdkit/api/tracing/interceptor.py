"""Samples the calls of the v3 API. It runs before all other interceptors, so spans show their refusals, too.

    with a valid `traceparent`          traced if the caller has sampled it, also at a rate of 0
    without one                         traced at random, at the configured rate
    made by a lock or an election       traced if the client's call is, as an operation below that call's span

A call that is not sampled does not reach the SDK, and gets no wrapper.

At the JSON gateway, the header is `Grpc-Metadata-traceparent`. Only the flags set address and sampling; OpenTelemetry's
variables set compression (OTEL_EXPORTER_OTLP_COMPRESSION) and batching (OTEL_BSP_*).
"""

from collections.abc import Callable
from random import Random
from typing import Any, Final
from weakref import WeakValueDictionary

from opentelemetry.trace import INVALID_SPAN, SpanKind, TracerProvider, get_current_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from etcdkit.api.tracing.operations import Attributes
from etcdkit.api.tracing.traced_call import TRACED_CALL_KEY, TracedCall, TracedStream
from etcdkit.api.v3.local import LocalCall, WebOrigin
from etcdkit.base.loop.isolation import isolated
from etcdkit.pb.rpc_table import UNARY
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2.server import Stream

type Handler = Callable[[Call], Any]

# How a `traceparent` ends if the caller has not sampled it. kube-apiserver sends one with every request.
_NOT_SAMPLED: Final = (b"-00", b"-02")
_PROPAGATOR: Final = TraceContextTextMapPropagator()


class TracingInterceptor:
    """Wraps the handlers of the methods."""

    def __init__(self, provider: TracerProvider, rate_per_million: int) -> None:
        self._call_tracer = provider.get_tracer("etcdkit")
        self._operation_tracer = provider.get_tracer("go.etcd.io/etcd")
        self._share = rate_per_million / 1_000_000
        self._calls: WeakValueDictionary[bytes, TracedCall] = WeakValueDictionary()

    def wrap(self, handler: Handler) -> Handler:
        random, share = Random().random, self._share

        def handle(call: Call) -> Any:
            """Performance-critical."""
            parent = call.metadata(b"traceparent")
            if parent is not None and parent.endswith(_NOT_SAMPLED):
                return handler(call)
            is_picked = random() < share
            if parent is None and not is_picked and type(call) is Stream:
                return handler(call)
            return self._handle_candidate(handler, call, is_picked)

        return handle

    def note_proposal(self, call: Call, request: object) -> None:
        if key := call.metadata(TRACED_CALL_KEY):
            self._calls[key].note_proposal(request)

    def _handle_candidate(self, handler: Handler, call: Call, is_picked: bool) -> Any:
        traced: Any = None
        with isolated("a span"):
            traced = self._maybe_trace(call, is_picked)
        if traced is None:
            return handler(call)
        self._calls[traced.key] = traced
        with traced.ending_on_error():
            if traced.spec.form != UNARY:
                return TracedStream(traced, handler(traced))
            traced.start_operation(call.message)
            return handler(traced)

    def _maybe_trace(self, call: Call, is_picked: bool) -> TracedCall | None:
        if isinstance(call, LocalCall) and not isinstance(call.origin, WebOrigin):
            key = call.metadata(TRACED_CALL_KEY)
            return TracedCall(call, self._operation_tracer, INVALID_SPAN, self._calls[key].parent) if key else None
        headers = {}
        for name in ("traceparent", "tracestate"):
            if value := call.metadata(name.encode()):
                headers[name] = value.decode("latin-1")
        if not headers and not is_picked:
            return None
        context = _PROPAGATOR.extract(headers)
        caller = get_current_span(context).get_span_context()
        if not (caller.trace_flags.sampled if caller.is_valid else is_picked):
            return None
        method = call.path[1:].decode()
        attributes: Attributes = {"rpc.system.name": "grpc", "rpc.method": method, **_describe_port(call)}
        span = self._call_tracer.start_span(method, context, SpanKind.SERVER, attributes)
        return TracedCall(call, self._operation_tracer, span, span)


def _describe_port(call: Call) -> Attributes:
    transport = call.session.transport if isinstance(call, Stream) else None
    address = None if transport is None else transport.get_extra_info("sockname")
    return {"server.address": address[0], "server.port": address[1]} if isinstance(address, tuple) else {}
