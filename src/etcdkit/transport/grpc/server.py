"""The gRPC server: methods by path, limits, deadlines, graceful shutdown.

    Listener > FirstBytes > Session > method.handle(call) ... call.respond(bytes) > one write per turn

The HTTP/2 session does the work per call. This module does the work per server: texts of refusals, compression, a
check of all connections once a second, and shutdown. There is no coroutine, future or timer per call.

Rules
  * A handler may raise EtcdError before it has answered: the call fails with it. Any other exception is a bug here: the
    call fails with INTERNAL, and the exception goes to the loop's exception handler.
  * Shutdown ends every call with status 14 (UNAVAILABLE) before the last GOAWAY, and closes. Clients that are cut off
    after a GOAWAY report Unknown, and etcdctl's watch gives up; after status 14 they try another member.
"""

from dataclasses import dataclass
from time import monotonic
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import INTERNAL, RESOURCE_EXHAUSTED, UNAVAILABLE, Stopped
from etcdkit.base.host.memory_limit import default_budget_bytes, find_memory_limit
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.base.log import log_warn
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.grpc.compression import TooLarge, deflate, inflate
from etcdkit.transport.grpc.refusals import refusal, too_large
from etcdkit.transport.http2.server import Session, Stream, StreamMethod, UnaryMethod, make_endpoint

if TYPE_CHECKING:
    import asyncio
    import logging
    from collections.abc import Callable

# etcd's --max-request-bytes, and the overhead that etcd allows for gRPC on top.
REQUEST_BYTES_MAX: Final = 1_572_864
GRPC_OVERHEAD_BYTES: Final = 512 * 1024
# How often connections are checked; also the precision of the limits below.
SWEEP_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerLimits:
    """Limits of one connection. The defaults are etcd's where etcd has them."""

    message_bytes_max: int = REQUEST_BYTES_MAX + GRPC_OVERHEAD_BYTES
    # --max-concurrent-streams: lowers the limit of 16,384 open calls. Clients learn the limit, and wait at it.
    streams_announced: int = 4_294_967_295
    # --grpc-keepalive-min-time; then --grpc-keepalive-interval and -timeout.
    ping_interval_seconds_min: float = 5.0
    ping_without_stream: bool = False
    keepalive_seconds: float = 7200.0
    keepalive_timeout_seconds: float = 20.0
    # grpc-go's connection timeout: the preface and SETTINGS must arrive within it.
    preface_seconds: float = 120.0
    headers_seconds: float = 10.0


class GrpcServer:
    """All gRPC connections of one member."""

    def __init__(
        self,
        methods: dict[bytes, UnaryMethod | StreamMethod],
        *,
        loop: asyncio.AbstractEventLoop,
        limits: ServerLimits | None = None,
        budget: Budget | None = None,
        log: logging.Logger | None = None,
    ) -> None:
        self.methods = methods
        self.limits = limits or ServerLimits()
        self.budget = budget or Budget(MemoryPlan(default_budget_bytes(find_memory_limit())), loop.call_soon)
        self._loop = loop
        self._log = log
        self._services = {path[1:].rpartition(b"/")[0].decode() for path in methods}
        self.endpoint = make_endpoint(
            loop,
            methods=dict(methods),
            hooks=self,
            budget=self.budget,
            message_bytes_max=self.limits.message_bytes_max,
            streams_announced=self.limits.streams_announced,
            ping_interval_min=self.limits.ping_interval_seconds_min,
            ping_without_stream=self.limits.ping_without_stream,
        )
        self._sweep_timer = loop.call_later(SWEEP_SECONDS, self._sweep)

    def connection(self) -> Session:
        """Return the protocol for a connection that opened with HTTP/2's preface."""
        return Session(self.endpoint)

    def connection_count(self) -> int:
        """Return the number of open connections."""
        return self.endpoint.connections

    # ---- shutdown

    def announce_shutdown(self) -> None:
        """Send the first of two GOAWAY frames (RFC 9113, 6.8) on each connection that has had none."""
        for session in self.endpoint.sessions():
            session.announce_shutdown()

    def is_busy(self, is_ignored: Callable[[bytes], bool]) -> bool:
        """Return whether any data is unsent, or a call is open whose path is not ignored."""
        for session in self.endpoint.sessions():
            if session.transport.get_write_buffer_size():
                return True
            # A call has no path until its headers have arrived.
            if not all(is_ignored(call.path or b"") for call in session.open_calls()):
                return True
        return False

    def end_calls(self, text: str) -> None:
        """End every call with status 14 (UNAVAILABLE); the connections stay open. May be called from anywhere."""
        for session in self.endpoint.sessions():
            session.end_calls(UNAVAILABLE, text)
        # If the caller corked the answers of this turn, its own flush may not come any more.
        self._loop.call_soon(self.endpoint.flush)

    def close_gracefully(self, text: str = Stopped.text) -> None:
        """End every call with status 14 (UNAVAILABLE), send GOAWAY, then close."""
        self._sweep_timer.cancel()
        self.endpoint.flush()  # `end_calls` resets HTTP responses that are still queued
        sessions = self.endpoint.sessions()
        for session in sessions:
            session.end_calls(UNAVAILABLE, text)
        self.endpoint.flush()
        for session in sessions:
            session.goaway()
        self.endpoint.flush()
        for session in sessions:
            session.close()

    def abort(self) -> None:
        """Drop every connection now."""
        self._sweep_timer.cancel()
        for session in self.endpoint.sessions():
            session.abort("the server ends")

    def _sweep(self) -> None:
        limits = self.limits
        self.endpoint.sweep(
            monotonic(),
            preface_seconds=limits.preface_seconds,
            headers_seconds=limits.headers_seconds,
            keepalive_seconds=limits.keepalive_seconds,
            keepalive_timeout_seconds=limits.keepalive_timeout_seconds,
        )
        self._sweep_timer = self._loop.call_later(SWEEP_SECONDS, self._sweep)
        peers = self.budget.stalls.check()
        if peers and self._log is not None:
            log_warn(self._log, "ended stalled streams to free memory", count=len(peers), remote_addr=peers[0])

    # ---- callbacks of the session

    def refused(self, call: Stream) -> None:
        """Answer a call that is refused before its handler."""
        call.fail(*refusal(call, self._services, self.limits.message_bytes_max))

    def failed(self, call: Stream, error: Exception) -> None:
        """A handler raised an exception other than EtcdError."""
        if not call.closed and not call.answered:
            call.fail(INTERNAL, f"{type(error).__name__}: {error}")
        self._loop.call_exception_handler(
            {"message": f"the handler of {call.path.decode('utf-8', 'replace')} failed", "exception": error}
        )

    def inflate(self, call: Stream, data: bytes) -> bytes | None:
        """Return the decompressed request message, or fail the call and return None."""
        limit = self.limits.message_bytes_max
        try:
            return inflate(data, limit)
        except TooLarge as error:
            call.fail(RESOURCE_EXHAUSTED, too_large(error.size, limit))
        except ValueError as error:
            call.fail(INTERNAL, f"grpc: failed to decompress the received message {error}")
        return None

    def deflate(self, message: bytes | list[bytes]) -> bytes:
        """Compress a response for a client that compressed its request."""
        return deflate(message)

    def lost(self, session: Session, error: BaseException | None) -> None:
        """A connection was lost; its calls are told in this turn and the next ones."""
