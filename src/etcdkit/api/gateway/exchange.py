"""One request with its answer, over HTTP/1.1 or as messages of a WebSocket.

    HTTP        body > read() ...          start(status, headers), write(piece) > body
    WebSocket   each message and a newline > read() ...          each line written > a message; a status is not sent

Like grpc-websocket-proxy, which etcd puts in front of its gateway.
"""

from collections.abc import Awaitable, Callable, Iterator
from typing import Final, Protocol

from starlette.datastructures import Headers
from starlette.requests import cookie_parser
from starlette.types import Message, Receive, Scope, Send

from etcdkit.transport.flow.http import HttpFlow, find_flow
from etcdkit.transport.http1.gathered import CHUNK_REST_KEY, GATHERED_BYTES_MAX

BEARER_PROTOCOL: Final = "Bearer"
TOKEN_COOKIE: Final = "token"
# A connection gets a copy of at most so much of a long line at a time.
PART_BYTES: Final = GATHERED_BYTES_MAX
type Header = tuple[bytes, bytes]
type Wait = Callable[[], Awaitable[None]]


class Gone(Exception):
    """The client has disconnected."""


class Exchange(Protocol):
    """The interface of a request for the gateway."""

    flow: HttpFlow | None

    @property
    def headers(self) -> list[Header]: ...

    @property
    def peer(self) -> str: ...

    async def read(self) -> bytes | None:
        """Return the next piece of the body, or None after the last. Raise Gone."""

    async def wait_gone(self) -> None:
        """Return when the client has disconnected. Call it only after the body was read."""

    async def start(self, status: int, headers: list[Header]) -> None: ...

    async def write(self, piece: bytes) -> None:
        """Send a piece of the answer; wait while the client does not read. Raise Gone if it is known to be gone."""

    async def write_long(self, chunks: list[bytes], wait: Wait) -> None:
        """As `write` for the joined chunks, which other requests share. Await `wait` before each slice of work."""

    async def finish(self) -> None: ...


class HttpExchange:
    """A request over HTTP/1.1."""

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.headers: list[Header] = scope["headers"]
        self.flow = find_flow(scope)
        self.peer = _peer(scope)
        self._receive = receive
        self._send = send
        self._is_read = False

    async def read(self) -> bytes | None:
        if self._is_read:
            return None
        message = await self._receive()
        if message["type"] == "http.disconnect":
            raise Gone
        self._is_read = not message.get("more_body", False)
        return bytes(message.get("body", b""))

    async def wait_gone(self) -> None:
        while (await self._receive())["type"] != "http.disconnect":
            continue

    async def start(self, status: int, headers: list[Header]) -> None:
        await self._send({"type": "http.response.start", "status": status, "headers": headers})

    async def write(self, piece: bytes) -> None:
        await self._send({"type": "http.response.body", "body": piece, "more_body": True})

    async def write_long(self, chunks: list[bytes], wait: Wait) -> None:
        for part, rest in _cut_into_parts(chunks):
            await wait()
            await self._send({"type": "http.response.body", "body": part, "more_body": True, CHUNK_REST_KEY: rest})

    async def finish(self) -> None:
        await self._send({"type": "http.response.body", "body": b""})


class WebSocketExchange:
    """A request over a WebSocket. The gateway accepts every WebSocket, also for unknown paths."""

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.headers: list[Header] = list(scope["headers"])
        self.flow = find_flow(scope)
        self.peer = _peer(scope)
        self._receive = receive
        self._send = send
        self._protocols: list[str] = scope["subprotocols"]
        self._cookie_token = _find_cookie_token(scope)

    async def accept(self) -> None:
        """Accept it. Scripts in browsers cannot set headers, so a token may follow Bearer in the list of protocols."""
        await self._receive()
        answer: dict[str, object] = {"type": "websocket.accept"}
        if self._protocols and self._protocols[0] == BEARER_PROTOCOL:
            answer["subprotocol"] = BEARER_PROTOCOL
            if len(self._protocols) > 1:
                self.headers.append((b"authorization", self._protocols[1].encode()))
        if self._cookie_token:  # last, because the first token counts
            self.headers.append((b"authorization", self._cookie_token.encode()))
        await self._send(answer)

    async def read(self) -> bytes | None:
        message = await self._receive()
        if message["type"] == "websocket.disconnect":
            raise Gone
        text: str | None = message.get("text")
        data: bytes = message["bytes"] if text is None else text.encode()
        return data + b"\n"

    async def wait_gone(self) -> None:
        while (await self._receive())["type"] != "websocket.disconnect":
            continue

    async def start(self, status: int, headers: list[Header]) -> None:
        """Do nothing: a WebSocket has no status and no headers."""

    async def write(self, piece: bytes) -> None:
        line = piece.removesuffix(b"\n")
        if line:
            await self._send_frame({"type": "websocket.send", "text": line.decode("utf-8", "replace")})

    async def write_long(self, chunks: list[bytes], wait: Wait) -> None:
        for part, rest in _cut_into_parts([*chunks[:-1], chunks[-1].removesuffix(b"\n")]):
            await wait()
            await self._send_frame({"type": "websocket.send", "bytes": part, CHUNK_REST_KEY: rest})

    async def finish(self) -> None:
        await self._send_frame({"type": "websocket.close", "code": 1000})

    async def _send_frame(self, message: Message) -> None:
        try:
            await self._send(message)
        except OSError:  # how an ASGI server reports a closed connection
            raise Gone from None


def _cut_into_parts(chunks: list[bytes]) -> Iterator[tuple[bytes, int]]:
    """Yield each part, and the number of bytes after it."""
    rest = sum(map(len, chunks))
    for chunk in chunks:
        for start in range(0, len(chunk), PART_BYTES):
            part = chunk[start : start + PART_BYTES]
            rest -= len(part)
            yield part, rest


def _find_cookie_token(scope: Scope) -> str:
    """Return the token in a WebSocket's cookie, unless a page of another origin has opened the WebSocket.

    A browser sends the cookie for every page, and CORS does not apply to WebSockets. Go's etcd does not check this.
    """
    headers = Headers(scope=scope)
    host = headers.get("host", "")
    own = [f"https://{host}"] if scope.get("scheme") == "wss" else [f"http://{host}", f"https://{host}"]  # a TLS proxy
    if "origin" in headers and headers["origin"] not in own:
        return ""
    return cookie_parser(headers.get("cookie", "")).get(TOKEN_COOKIE, "")


def _peer(scope: Scope) -> str:
    client = scope.get("client")
    return f"{client[0]}:{client[1]}" if client else ""
