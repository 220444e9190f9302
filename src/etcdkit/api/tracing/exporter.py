"""Sends spans to an OTLP collector, in batches, from a thread of the SDK.

No request waits for the collector. The SDK's queue is bounded, and drops its oldest spans when it is full.

Upstream: embed/config_tracing.go.
"""

import gc
import logging
import threading
from collections.abc import Sequence
from time import monotonic
from typing import Any, Final

from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.metrics import NoOpMeterProvider
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExportResult
from opentelemetry.sdk.trace.sampling import ALWAYS_ON

from etcdkit.api.tracing.variables import read_compression, read_number
from etcdkit.base.log import log_warn
from etcdkit.base.throttle import Throttle

# How long a stop waits for the collector to take the last spans.
FLUSH_SECONDS: Final = 2.0
# The SDK reports each dropped span and each retry, which would fill the log.
WARNING_PAUSE_SECONDS: Final = 60.0
# The defaults of OpenTelemetry's specification.
QUEUE_SPANS: Final = 2048
BATCH_SPANS: Final = 512
BATCH_DELAY_MS: Final = 5000
EXPORT_TIMEOUT_MS: Final = 30_000
# Without it, the SDK loads the provider that a variable names, and fails if that is not installed.
_NO_METRICS: Final = NoOpMeterProvider()
# grpcio would use `http_proxy` even for localhost.
_CHANNEL_OPTIONS: Final[Any] = (("grpc.enable_http_proxy", 0),)


class SpanExport:
    """The tracer provider of one member. The global one belongs to the program that embeds the member."""

    def __init__(self, log: logging.Logger, *, address: str, service_name: str, instance_id: str) -> None:
        """Raise ValueError if the address or a variable of the SDK is invalid."""
        service = {"service.name": service_name}
        if instance_id:
            service["service.instance.id"] = instance_id
        resource = OTELResourceDetector().detect().merge(Resource(service))
        # The interceptor samples: the SDK would take as long for a span that it drops as the member for a request.
        self.provider = TracerProvider(
            sampler=ALWAYS_ON, resource=resource, shutdown_on_exit=False, meter_provider=_NO_METRICS
        )
        self._exporter = _Exporter(
            address,
            insecure=True,
            compression=read_compression(log),
            channel_options=_CHANNEL_OPTIONS,
            meter_provider=_NO_METRICS,
        )
        self.provider.add_span_processor(_make_processor(self._exporter, log))
        self._log = log
        self._warnings = _SdkWarnings(log)
        logging.getLogger("opentelemetry").addHandler(self._warnings)

    def close(self) -> None:
        """Send the queued spans. Block for at most twice FLUSH_SECONDS; the SDK's own limit is 30 s, and is fixed."""
        flushing = threading.Thread(target=self.provider.shutdown, name="span flush", daemon=True)
        flushing.start()
        flushing.join(FLUSH_SECONDS)
        if flushing.is_alive():
            log_warn(self._log, "the trace collector does not answer; dropping the last spans")
            self._exporter.shutdown()  # cancels the export in flight
            flushing.join(FLUSH_SECONDS)
        logging.getLogger("opentelemetry").removeHandler(self._warnings)


def _make_processor(exporter: OTLPSpanExporter, log: logging.Logger) -> BatchSpanProcessor:
    queue_spans = read_number(log, "OTEL_BSP_MAX_QUEUE_SIZE", QUEUE_SPANS, least=1)
    batch_spans = read_number(log, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE", BATCH_SPANS, least=1)
    delay_ms = read_number(log, "OTEL_BSP_SCHEDULE_DELAY", BATCH_DELAY_MS, least=0)
    return BatchSpanProcessor(
        exporter,
        max_queue_size=queue_spans,
        max_export_batch_size=min(batch_spans, queue_spans),
        schedule_delay_millis=max(delay_ms, 1),  # the thread must sleep between its looks at the queue
        export_timeout_millis=EXPORT_TIMEOUT_MS,  # the SDK does not use it, but rejects the valid 0
        meter_provider=_NO_METRICS,
    )


class _Exporter(OTLPSpanExporter):
    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = super().export(spans)
        if result is SpanExportResult.FAILURE:
            # The error keeps the whole batch in a reference cycle, and a member collects garbage rarely.
            gc.collect(1)
        return result


class _SdkWarnings(logging.Handler):
    """Passes some of the SDK's warnings to the member's log."""

    def __init__(self, log: logging.Logger) -> None:
        super().__init__(logging.WARNING)
        self._log = log
        self._throttle = Throttle(WARNING_PAUSE_SECONDS)

    def emit(self, record: logging.LogRecord) -> None:
        if self._throttle.allow(monotonic()):
            log_warn(self._log, "distributed tracing error", error=record.getMessage())
