"""The status of calls that are refused before a handler: grpc-go's codes and texts, which Go clients print.

Taken from a running etcd 3.5.1, frame by frame; tests/unit/transport/test_server.py checks them.
"""

from collections.abc import Container

from etcdkit.base.errors import DEADLINE_EXCEEDED, INTERNAL, RESOURCE_EXHAUSTED, UNIMPLEMENTED, UNKNOWN
from etcdkit.base.go.text import quote_text
from etcdkit.transport.http2 import outcome
from etcdkit.transport.http2.server import Stream


def refusal(call: Stream, services: Container[str], message_bytes_max: int) -> tuple[int, str]:
    """Return the status of a call that was refused for `call.refusal`."""
    reason = call.refusal
    if reason == outcome.UNKNOWN_METHOD:
        return unknown_method(call.path, services)
    if reason == outcome.NO_MESSAGE:
        return UNKNOWN, "EOF"
    if reason == outcome.TRUNCATED:
        return INTERNAL if call.streaming else UNKNOWN, "unexpected EOF"
    if reason == outcome.TOO_LARGE:
        return RESOURCE_EXHAUSTED, too_large(call.refused_value, message_bytes_max)
    if reason == outcome.BAD_FLAG:
        return INTERNAL, f"grpc: received unexpected payload format {call.refused_value}"
    if reason == outcome.NO_ENCODING:
        return INTERNAL, "grpc: compressed flag set with identity or empty encoding"
    if reason == outcome.BAD_ENCODING:
        encoding = quote_text((call.encoding or b"").decode("utf-8", "replace"))
        return UNIMPLEMENTED, f"grpc: Decompressor is not installed for grpc-encoding {encoding}"
    if reason == outcome.EXPIRED:
        return DEADLINE_EXCEEDED, "context deadline exceeded"
    raise AssertionError(f"no text for refusal {reason}")


def too_large(size: int, limit: int) -> str:
    """Return grpc-go's text for a message above the limit."""
    return f"grpc: received message larger than max ({size} vs. {limit})"


def unknown_method(path: bytes | None, services: Container[str]) -> tuple[int, str]:
    """Return the status for a path without a registered method."""
    text = (path or b"").decode("utf-8", "replace")
    if not text.startswith("/"):
        # CVE-2026-33186: a path without the leading slash must never match a method.
        return UNIMPLEMENTED, f"malformed method name: {quote_text(text)}"
    service, slash, method = text[1:].rpartition("/")
    if not slash:
        return RESOURCE_EXHAUSTED, f"malformed method name: {quote_text(text)}"
    if service not in services:
        return UNIMPLEMENTED, f"unknown service {service}"
    return UNIMPLEMENTED, f"unknown method {method} for service {service}"
