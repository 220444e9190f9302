"""Reads the OTEL_ variables for which the SDK rejects values that OpenTelemetry's specification allows.

An empty variable counts as unset. An invalid one is ignored, with a warning.
"""

import logging
import os
from typing import Final

from grpc import Compression

from etcdkit.base.log import log_warn

_COMPRESSIONS: Final = {"none": Compression.NoCompression, "gzip": Compression.Gzip}
_IGNORED_TEXT: Final = "ignoring an invalid tracing variable"


def read_compression(log: logging.Logger) -> Compression:
    for name in ("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "OTEL_EXPORTER_OTLP_COMPRESSION"):
        value = os.environ.get(name, "").strip().lower()
        if value in _COMPRESSIONS:
            return _COMPRESSIONS[value]
        if value:
            log_warn(log, _IGNORED_TEXT, variable=name, value=value, expected="gzip or none")
    return Compression.NoCompression


def read_number(log: logging.Logger, name: str, default: int, *, least: int) -> int:
    value = os.environ.get(name, "").strip()
    if value.isdecimal() and int(value) >= least:
        return int(value)
    if value:
        log_warn(log, _IGNORED_TEXT, variable=name, value=value, expected=f"an integer of at least {least}")
    return default
