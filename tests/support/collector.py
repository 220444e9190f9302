"""An OTLP receiver on loopback: grpcio's server with OpenTelemetry's own service definition."""

from concurrent.futures import ThreadPoolExecutor

import grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

CALLER_SPAN = "00f067aa0ba902b7"


def traceparent(number, flags="01"):
    return f"00-{number:032x}-{CALLER_SPAN}-{flags}"


def attributes_of(item):
    return {each.key: getattr(each.value, each.value.WhichOneof("value")) for each in item.attributes}


class Collector(trace_service_pb2_grpc.TraceServiceServicer):
    def __init__(self):
        self.batches = []
        self._server = grpc.server(ThreadPoolExecutor(1))
        trace_service_pb2_grpc.add_TraceServiceServicer_to_server(self, self._server)
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self.flags = ["--enable-distributed-tracing", f"--distributed-tracing-address={self.address}"]

    def Export(self, request, context):  # noqa: N802
        self.batches += request.resource_spans
        return trace_service_pb2.ExportTraceServiceResponse()

    def spans(self, trace=None):
        found = [span for batch in self.batches for scope in batch.scope_spans for span in scope.spans]
        return [span for span in found if trace in (None, int.from_bytes(span.trace_id))]

    def __enter__(self):
        self._server.start()
        return self

    def __exit__(self, *exc_info):
        self._server.stop(None).wait()
