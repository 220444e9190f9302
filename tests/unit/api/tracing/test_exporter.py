"""The memory that a collector costs while it is down."""

import gc
import logging
import socket
import weakref

from opentelemetry.sdk.trace import SpanProcessor

from etcdkit.api.tracing.exporter import SpanExport


def test_a_failed_batch_is_freed_without_the_regular_garbage_collection(monkeypatch):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "0.01")
    ended = []

    class Observer(SpanProcessor):
        def on_end(self, span):
            ended.append(weakref.ref(span))

    with socket.socket() as down:
        down.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{down.getsockname()[1]}"
        export = SpanExport(logging.getLogger(__name__), address=address, service_name="etcd", instance_id="")
        export.provider.add_span_processor(Observer())
        gc.disable()
        try:
            export.provider.get_tracer("test").start_span("put").end()
            export.provider.force_flush()
            assert [each() for each in ended] == [None]
        finally:
            gc.enable()
            export.close()
