"""Helpers shared by both gRPC clients: addresses, header fields, timeouts, and the result or EtcdError of a call.

Keep its imports light: command line tools load it at every start.
"""

import sys
from collections.abc import Sequence
from math import ceil
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import (
    CANCELED,
    DEADLINE_EXCEEDED,
    INTERNAL,
    PERMISSION_DENIED,
    RESOURCE_EXHAUSTED,
    UNAUTHENTICATED,
    UNAVAILABLE,
    UNIMPLEMENTED,
    UNKNOWN,
    EtcdError,
)
from etcdkit.base.version import RELEASE
from etcdkit.transport.dial.reasons import grpc_dial_text
from etcdkit.transport.http2.outcome import CONNECTION_LOST, TOO_LARGE

if TYPE_CHECKING:
    from etcdkit.transport.grpc.keepalive import Keepalive
    from etcdkit.transport.http2.client_interface import Http2Session, Http2Stream

type Metadata = Sequence[tuple[bytes, bytes]]

# etcd's own clients accept responses of any size; here the limit is HTTP/2's largest window.
ANSWER_BYTES_MAX: Final = 2**31 - 1
# Enough for a large range response at full speed over a network with some latency.
STREAM_WINDOW_BYTES: Final = 1 << 20
CONNECTION_WINDOW_BYTES: Final = 16 << 20
USER_AGENT: Final = f"etcdkit/{RELEASE}".encode()

# RFC 9113 error codes with a gRPC code of their own (gRPC's table for RST_STREAM).
_CODE_OF_RESET: Final = {0x7: UNAVAILABLE, 0x8: CANCELED, 0xB: RESOURCE_EXHAUSTED, 0xC: PERMISSION_DENIED}
# Older servers, such as etcd 3.5.1, give these the code Unknown. Callers must see that a timeout is one.
_CODE_OF_CONTEXT_ERROR: Final = {"context deadline exceeded": DEADLINE_EXCEEDED, "context canceled": CANCELED}
# gRPC's table for HTTP responses that are not gRPC.
_CODE_OF_HTTP_STATUS: Final = {
    b"400": INTERNAL,
    b"401": UNAUTHENTICATED,
    b"403": PERMISSION_DENIED,
    b"404": UNIMPLEMENTED,
    b"429": UNAVAILABLE,
    b"502": UNAVAILABLE,
    b"503": UNAVAILABLE,
    b"504": UNAVAILABLE,
}
CONNECTION_LOST_TEXT: Final = "transport is closing"
NEVER_SENT_TEXT: Final = "there is no connection available"
RESET_TEXT: Final = "stream terminated by RST_STREAM"
NO_TRAILERS_TEXT: Final = "server closed the stream without sending trailers"


class Address:
    """`host:port`, `[ip6]:port`, `:port` for this machine, or a unix socket's path (`unix:path`, `unix:///path`)."""

    __slots__ = ("host", "port", "unix_path", "text")

    def __init__(self, text: str) -> None:
        self.text = text
        self.host = ""
        self.port = 0
        self.unix_path = ""
        if text.startswith("unix:"):
            self.unix_path = text.removeprefix("unix:").removeprefix("//")
            if not self.unix_path:
                raise ValueError(f"address {text!r}: missing path of the socket")
            if sys.platform == "win32":
                raise ValueError(f"address {text!r}: unix sockets do not work on Windows")
            return
        host, _, port = text.rpartition(":")
        if ":" not in text or not port or port.endswith("]"):
            raise ValueError(f"address {text!r}: missing port in address")
        if not (port.isascii() and port.isdigit() and len(port) <= 5 and int(port) <= 65535):
            raise ValueError(f"address {text!r}: invalid port")
        if not text.isprintable() or host.startswith("."):
            raise ValueError(f"address {text!r}: invalid host")
        self.host = host.removeprefix("[").removesuffix("]") or "localhost"
        self.port = int(port)

    @property
    def server_name(self) -> str:
        """The name that the server's certificate must have; for a unix socket the file name up to a colon, as in Go."""
        if not self.unix_path:
            return self.host
        from etcdkit.base.certificates.socket_name import certificate_name  # late: etcdctl seldom needs it

        return certificate_name(self.unix_path)

    @property
    def authority(self) -> bytes:
        """The :authority that Go's client sends."""
        return b"localhost" if self.unix_path else self.text.encode()


def base_headers(address: Address, *, tls: bool) -> list[tuple[bytes, bytes]]:
    """Return the header fields that every call of a channel carries."""
    return [
        (b":method", b"POST"),
        (b":scheme", b"https" if tls else b"http"),
        (b":authority", address.authority),
        (b"content-type", b"application/grpc"),
        (b"user-agent", USER_AGENT),
        (b"te", b"trailers"),
    ]


def with_timeout(metadata: Metadata, timeout_seconds: float | None) -> Metadata:
    """Return the call's header fields: grpc-timeout, then `metadata`."""
    if timeout_seconds is None:
        return metadata
    return [(b"grpc-timeout", encode_timeout(timeout_seconds)), *metadata]


def encode_timeout(seconds: float) -> bytes:
    """Return the grpc-timeout in at most eight digits, rounded up."""
    if seconds <= 0:
        return b"0n"
    seconds = min(seconds, 10**8)  # it may be infinite
    # In milliseconds, most calls send the same value, which header compression replaces by one byte.
    milliseconds = ceil(seconds * 1000)
    if milliseconds < 10**8:
        return b"%dm" % milliseconds
    return b"%dS" % min(int(seconds) + 1, 10**8 - 1)


def percent_decode(raw: bytes) -> str:
    """Return a grpc-message as text; invalid escapes stay as they are."""
    if b"%" not in raw:
        return raw.decode("utf-8", "replace")
    out = bytearray()
    at = 0
    while at < len(raw):
        if raw[at] == 0x25:
            try:
                out.append(int(raw[at + 1 : at + 3].decode("ascii"), 16))
                at += 3
                continue
            except ValueError:
                pass
        out.append(raw[at])
        at += 1
    return out.decode("utf-8", "replace")


def failure(call: Http2Stream) -> EtcdError | None:
    """Return the error of a finished call, or None if it succeeded."""
    if call.expired:
        error = EtcdError("context deadline exceeded", DEADLINE_EXCEEDED)
        error.is_unsent = never_processed(call)
        return error
    if call.grpc_status is None:
        if never_processed(call):
            return never_sent()
        if call.http_status is not None and call.http_status != b"200":  # its body may be a proxy's error page
            code = _CODE_OF_HTTP_STATUS.get(call.http_status, UNKNOWN)
            return EtcdError(f"unexpected HTTP status code received from server: {call.http_status.decode()}", code)
    if call.refusal == TOO_LARGE:
        sizes = f"{call.refused_value} vs. {call.session.endpoint.message_bytes_max}"
        return EtcdError(f"grpc: received message larger than max ({sizes})", RESOURCE_EXHAUSTED)
    if call.refusal:
        return EtcdError("the answer is not well-formed gRPC", INTERNAL)
    if call.grpc_status is not None:
        return failure_of_status(call.grpc_status, call.grpc_message)
    if call.error == CONNECTION_LOST:
        return EtcdError(CONNECTION_LOST_TEXT, UNAVAILABLE)
    if call.error:
        code = _CODE_OF_RESET.get(call.error, INTERNAL)
        return EtcdError(f"{RESET_TEXT} with error code: {call.error}", code)
    return EtcdError(NO_TRAILERS_TEXT, INTERNAL)


def failure_of_status(status: bytes, message: bytes | None) -> EtcdError | None:
    """Return the error that the trailers carry, or None for OK."""
    if status == b"0":
        return None
    text = percent_decode(message or b"")
    return EtcdError(text, int(status)) if status.isdigit() else EtcdError(f"malformed grpc-status: {text}", INTERNAL)


def unary_result(call: Http2Stream) -> bytes:
    """Return the response message of a finished unary call, or raise its error."""
    error = failure(call)
    if error is not None:
        if error.code == UNKNOWN:
            error.code = _CODE_OF_CONTEXT_ERROR.get(error.text, UNKNOWN)
        raise error
    if call.message is None:
        raise EtcdError("the server answered OK without a message", INTERNAL)
    return call.message


def never_processed(call: Http2Stream) -> bool:
    """Return whether the server cannot have processed a finished call, so that even a write may be sent again."""
    return call.unprocessed and call.http_status is None


def never_sent(text: str = NEVER_SENT_TEXT) -> EtcdError:
    error = EtcdError(text, UNAVAILABLE)
    error.is_unsent = True
    return error


def unavailable(address: Address, error: BaseException) -> EtcdError:
    """Return the error for a connection that could not be opened, with the text of Go's client."""
    return never_sent(grpc_dial_text(address.text, "tcp", error)[0])


class ClientHooks:
    """The client's callbacks for the HTTP/2 session."""

    def __init__(self, keepalive: Keepalive | None = None) -> None:
        self._keepalive = keepalive

    def refused(self, call: Http2Stream) -> None:
        """The response is not acceptable: cancel the call."""
        call.reset()

    def failed(self, call: Http2Stream, error: Exception) -> None:
        """A handler in this process raised: pass the exception on."""
        raise error

    def inflate(self, call: Http2Stream, data: bytes) -> bytes | None:
        """Decompress a response (this client never asks for compression, but a server may compress)."""
        from etcdkit.transport.grpc.compression import inflate

        return inflate(data, ANSWER_BYTES_MAX - 1)

    def lost(self, session: Http2Session, error: BaseException | None) -> None:
        """The connection was lost; its calls have been told already."""
        if self._keepalive is not None:
            self._keepalive.note_lost(session)
