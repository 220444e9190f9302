"""The memory that a collector costs while it is down, and the variables of the SDK."""

import gc
import logging
import socket
import weakref

import pytest
from grpc import Compression
from opentelemetry import environment_variables as api_variables
from opentelemetry.sdk import environment_variables as sdk_variables
from opentelemetry.sdk.trace import SpanProcessor

from etcdkit.api.tracing.exporter import SpanExport
from etcdkit.api.tracing.variables import read_compression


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


def logger_of(caplog):
    log = logging.Logger(__name__)
    log.addHandler(caplog.handler)
    return log


@pytest.mark.parametrize(
    "variables",
    [
        {name: "" for name in [*vars(api_variables), *vars(sdk_variables)] if name.startswith("OTEL_")},
        {"OTEL_EXPORTER_OTLP_COMPRESSION": "none"},
        {"OTEL_EXPORTER_OTLP_TRACES_COMPRESSION": "NONE"},
        {"OTEL_BSP_MAX_QUEUE_SIZE": "100"},
        {"OTEL_BSP_EXPORT_TIMEOUT": "0", "OTEL_BSP_SCHEDULE_DELAY": "0", "OTEL_EXPORTER_OTLP_TIMEOUT": "0"},
        {"OTEL_TRACES_SAMPLER": "xray", "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"},
    ],
)
def test_valid_variables_are_accepted(variables, monkeypatch, caplog):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    with socket.socket() as down:
        down.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{down.getsockname()[1]}"
        export = SpanExport(logger_of(caplog), address=address, service_name="etcd", instance_id="")
        try:
            assert export.provider.get_tracer("test").start_span("put").is_recording()
        finally:
            export.close()
    assert "invalid tracing variable" not in caplog.text


def test_an_unknown_compression_is_ignored_with_a_warning(monkeypatch, caplog):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "zstd")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")

    assert read_compression(logger_of(caplog)) is Compression.Gzip
    assert "ignoring an invalid tracing variable" in caplog.text
