"""Distributed tracing with OpenTelemetry. It needs the extra `tracing`, and is imported only if tracing is on."""
