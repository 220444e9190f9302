"""The JSON gateway: an ASGI application that offers the gRPC API over HTTP and JSON.

    POST /v3/kv/put {"key":"Zm9v"}  >  bytes of a PutRequest  >  the member's own handler  >  JSON of its answer

etcd's gateway is a client that calls its own server over a socket. This one calls the handlers in process
(`api.v3.local`); clients see the same, to the byte.

Streams: each message of an answer is one line {"result":{...}}, written once the client has taken the previous one. If
the requests are a stream too, they are JSON values one after the other. If the client disconnects, the call ends.

Rules
  * A large unary response is encoded only as fast as the client reads it. A stream's message is one HTTP chunk: some
    clients parse each chunk by itself.
  * A unary request is read to its end, then its first value counts; so over a WebSocket it is never answered.
  * An invalid first request of a stream gets status 500 and code Unknown, that of any other call 400 and
    InvalidArgument; an invalid later one silently ends the requests. All as in etcd.
  * A snapshot that fails midway ends without its last chunk, so that the download fails, too.
  * Any exception of a handler other than EtcdError is a bug: status 500, and the loop's exception handler gets it.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from starlette.types import Receive, Scope, Send

from etcdkit.api.gateway.decode import DecodeOptions, encode_steps
from etcdkit.api.gateway.encode import JsonEncoder
from etcdkit.api.gateway.exchange import Exchange, Gone, HttpExchange, WebSocketExchange
from etcdkit.api.gateway.go_json import JsonError
from etcdkit.api.gateway.line_writer import LineWriter
from etcdkit.api.gateway.lines import Lines
from etcdkit.api.gateway.origin import HttpOrigin
from etcdkit.api.gateway.paths import Rpc, find_rpc
from etcdkit.api.gateway.requests import RequestReader
from etcdkit.api.gateway.status import error_body, http_status, stream_error_body
from etcdkit.api.traffic.visit import FAILED
from etcdkit.api.v3.local import LocalMethods, LocalStream
from etcdkit.base.errors import (
    DEADLINE_EXCEEDED,
    INTERNAL,
    INVALID_ARGUMENT,
    NOT_FOUND,
    RESOURCE_EXHAUSTED,
    UNIMPLEMENTED,
    UNKNOWN,
    EtcdError,
)
from etcdkit.base.loop.abandon import PATIENCE_SECONDS, run_unless_left
from etcdkit.base.loop.tasks import run_in_turns, wait_for_turn
from etcdkit.pb.rpc_table import RPC_BY_NAME, RPC_BY_PATH
from etcdkit.state.mvcc.answer import size_of
from etcdkit.transport.grpc.refusals import too_large

JSON_HEADER: Final = (b"content-type", b"application/json")
# A gRPC server's answer has a content type, too; the gateway passes it on under this name.
GRPC_HEADER: Final = (b"grpc-metadata-content-type", b"application/grpc")
TEXT_HEADERS: Final = [(b"content-type", b"text/plain; charset=utf-8"), (b"x-content-type-options", b"nosniff")]
SNAPSHOT_PATH: Final = RPC_BY_NAME["Maintenance/Snapshot"].path


class JsonGateway:
    """ASGI application below /v3/ and /v3beta/, for HTTP and WebSocket."""

    def __init__(self, methods: LocalMethods, *, message_bytes_max: int, txn_ops_max: int, is_v2: bool = False) -> None:
        """`is_v2`: behave as grpc-gateway v2, which etcd has from 3.6 on."""
        self._is_v2 = is_v2
        self._options = DecodeOptions(is_v2=is_v2, txn_ops_max=txn_ops_max)
        self._long_texts = asyncio.Lock()
        self._writer = LineWriter()
        self._methods = methods
        self._message_bytes_max = message_bytes_max

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        exchange: Exchange
        if scope["type"] == "websocket":
            exchange = WebSocketExchange(scope, receive, send)
            await exchange.accept()
            method = "POST"
        else:
            exchange = HttpExchange(scope, receive, send)
            method = scope["method"]
        try:
            await self._serve(exchange, find_rpc(scope["path"]), method, scope.get("state", {}).get("common_name"))
        except Gone:
            return
        except Exception as error:
            what = {"message": f"the gateway failed at {scope['path']}", "exception": error}
            asyncio.get_running_loop().call_exception_handler(what)
            await self._refuse(exchange, EtcdError(f"{type(error).__name__}: {error}", INTERNAL))

    async def _serve(self, exchange: Exchange, rpc: Rpc | None, method: str, common_name: str | None) -> None:
        if rpc is None:
            await self._refuse_route(exchange, 404, EtcdError("Not Found", NOT_FOUND))
        elif method != "POST":
            await self._refuse_route(exchange, 405, EtcdError("Method Not Allowed", UNIMPLEMENTED))
        else:
            origin = HttpOrigin(exchange.headers, exchange.peer, common_name)
            if exchange.flow is not None:
                origin.accounts = exchange.flow.accounts
                origin.is_socket_full = exchange.flow.has_unsent_data
                exchange.flow.may_stall = RPC_BY_PATH[rpc.path].may_stall
            try:
                await self._call(exchange, rpc, origin, origin.timeout_seconds())
            except EtcdError as error:
                await self._refuse(exchange, error)

    async def _refuse_route(self, exchange: Exchange, status_of_v1: int, error: EtcdError) -> None:
        if self._is_v2:
            await self._refuse(exchange, error)
        else:
            await _respond(exchange, status_of_v1, TEXT_HEADERS, f"{error.text}\n".encode())

    async def _refuse(self, exchange: Exchange, error: EtcdError) -> None:
        status, body = http_status(error.code, is_v2=self._is_v2), error_body(error, is_v2=self._is_v2)
        await _respond(exchange, status, [JSON_HEADER], body)

    async def _call(self, exchange: Exchange, rpc: Rpc, origin: HttpOrigin, timeout: float | None) -> None:
        """Answer the request. Raise EtcdError only if nothing has been sent."""
        reader = RequestReader(
            exchange, lambda value: encode_steps(rpc.request, value, self._options), self._long_texts
        )
        if rpc.takes_stream:
            await self._call_with_stream(exchange, rpc, origin, timeout, reader)
            return
        try:
            message = self._checked(await reader.read_only())
        except JsonError as error:
            self._methods.note_refusal(rpc.path, origin, FAILED, "invalid JSON")
            raise EtcdError(str(error), INVALID_ARGUMENT) from None
        if rpc.gives_stream:
            lines = self._writer.open(rpc)
            with await self._open(exchange, rpc, origin, lines) as stream:
                await stream.send(message)
                stream.end()
                await _race(self._forward(exchange, rpc, stream, lines, timeout), exchange.wait_gone)
            return
        await _race(self._call_unary(exchange, rpc, origin, timeout, message), exchange.wait_gone)

    async def _call_unary(
        self, exchange: Exchange, rpc: Rpc, origin: HttpOrigin, timeout: float | None, message: bytes
    ) -> None:
        response = await _within(timeout, self._methods.unary_in_pieces(rpc.path, message, origin))
        size = size_of(response)
        claim = None if origin.accounts is None else origin.accounts.for_response(size).take(size)
        try:
            encoder = JsonEncoder(rpc.response, response)
            first = await run_in_turns(encoder.chunk_steps())
            if encoder.is_done:
                await _respond(exchange, 200, [JSON_HEADER, GRPC_HEADER], first)
            else:
                await _respond_in_chunks(exchange, first, encoder)
        finally:
            if claim is not None:
                claim.release()

    async def _open(self, exchange: Exchange, rpc: Rpc, origin: HttpOrigin, lines: Lines) -> LocalStream:
        """Start a streaming call. Raise Gone after a refusal is sent, in the form for streams."""
        try:
            return self._methods.open(rpc.path, origin, lines)
        except EtcdError as error:
            await _end_with(exchange, error, is_started=False, is_v2=self._is_v2)
        await exchange.finish()
        raise Gone

    async def _call_with_stream(
        self, exchange: Exchange, rpc: Rpc, origin: HttpOrigin, timeout: float | None, reader: RequestReader
    ) -> None:
        try:
            first: bytes | None = await reader.next()
        except EOFError:
            first = None
        except JsonError as error:
            raise EtcdError(str(error), UNKNOWN) from None
        lines = self._writer.open(rpc)
        with await self._open(exchange, rpc, origin, lines) as stream:
            if first is not None:
                await self._send(stream, first)
            feeding = partial(self._feed, exchange, stream, reader)
            await _race(self._forward(exchange, rpc, stream, lines, timeout), feeding, after=0)

    async def _feed(self, exchange: Exchange, stream: LocalStream, reader: RequestReader) -> None:
        """Pass the requests on as they arrive; return when the client has disconnected."""
        try:
            while True:
                await self._send(stream, await reader.next())
        except EOFError, JsonError:
            stream.end()
        except Gone:
            return
        await exchange.wait_gone()

    async def _send(self, stream: LocalStream, message: bytes) -> None:
        try:
            await stream.send(self._checked(message))
        except EtcdError as error:
            stream.fail(error.code, error.text)

    def _checked(self, message: bytes) -> bytes:
        if len(message) > self._message_bytes_max:
            raise EtcdError(too_large(len(message), self._message_bytes_max), RESOURCE_EXHAUSTED)
        return message

    async def _forward(
        self, exchange: Exchange, rpc: Rpc, stream: LocalStream, lines: Lines, timeout: float | None
    ) -> None:
        """Write what the handler sends. Raise EtcdError only if nothing was written, not even its headers."""
        is_started = False
        deadline = None if timeout is None else asyncio.get_running_loop().time() + timeout
        try:
            while await _wait_message(stream, deadline):
                if not is_started:
                    is_started = True
                    await exchange.start(200, [JSON_HEADER, GRPC_HEADER])
                await self._writer.write_oldest(exchange, rpc, lines)
                stream.remove_message()
            if not is_started:  # the handler's headers come only with its end, if at all
                await exchange.start(200, [JSON_HEADER, GRPC_HEADER] if stream.is_started else [JSON_HEADER])
        except TimeoutError:
            if not (is_started or stream.is_started):
                raise _too_late() from None
            await _end_with(exchange, _too_late(), is_started=is_started, is_v2=self._is_v2)
        except EtcdError as error:
            await _end_with(exchange, error, is_started=is_started, is_v2=self._is_v2)
        else:
            await exchange.finish()
            return
        if is_started and rpc.path == SNAPSHOT_PATH and exchange.flow is not None:
            await asyncio.sleep(0)  # the line with the error leaves at the end of the turn
            exchange.flow.shed()
        await exchange.finish()


async def _wait_message(stream: LocalStream, deadline: float | None) -> bool:
    """A deadline acts only here, between two lines: the client could not read an error inside a line."""
    if deadline is None:
        return await stream.wait_message()
    if asyncio.get_running_loop().time() >= deadline:
        raise TimeoutError
    async with asyncio.timeout_at(deadline):
        return await stream.wait_message()


async def _end_with(exchange: Exchange, error: EtcdError, *, is_started: bool, is_v2: bool) -> None:
    if not is_started:
        await exchange.start(http_status(error.code, is_v2=is_v2), [JSON_HEADER])
    await exchange.write(stream_error_body(error, is_v2=is_v2))


async def _within[Result](timeout: float | None, work: Awaitable[Result]) -> Result:
    try:
        if timeout is None:
            return await work
        async with asyncio.timeout(timeout):
            return await work
    except TimeoutError:
        raise _too_late() from None


def _too_late() -> EtcdError:
    return EtcdError("context deadline exceeded", DEADLINE_EXCEEDED)


async def _race(work: Awaitable[None], gone: Callable[[], Awaitable[None]], after: float = PATIENCE_SECONDS) -> None:
    """Wait for `work`, and raise its error; raise Gone if `gone` finishes first."""
    if not await run_unless_left(work, gone, after_seconds=after):
        raise Gone


async def _respond(exchange: Exchange, status: int, headers: list[tuple[bytes, bytes]], body: bytes) -> None:
    await exchange.start(status, [*headers, (b"content-length", str(len(body)).encode())])
    await exchange.write(body)
    await exchange.finish()


async def _respond_in_chunks(exchange: Exchange, first: bytes, encoder: JsonEncoder) -> None:
    await exchange.start(200, [JSON_HEADER, GRPC_HEADER])
    await exchange.write(first)
    while not encoder.is_done:
        await wait_for_turn("long responses")  # a write to a fast client never waits
        await exchange.write(await run_in_turns(encoder.chunk_steps(), "long responses"))
    await exchange.finish()
