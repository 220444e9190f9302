"""A member made of functions, on a real socket; and the parts of a proxy before one or more of them."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import silent_logger
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.rpc.method import KV_RANGE, LEASE_KEEP_ALIVE_PATH, WATCH_PATH
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.members import MemberChannels, MemberLimits
from etcdkit.transport.grpc import Call, GrpcServer, StreamMethod, UnaryMethod
from etcdkit.transport.listener import Listener
from etcdkit.transport.mux import Mux
from etcdkit.transport.tls import Credentials, HandshakeLimiter, TlsServer
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.api.v3.fake_call import FakeCall

LIMITS: Final = MemberLimits(request_bytes_max=1000, answer_bytes_max=1000, keepalive=None, keepalive_timeout_seconds=1)

UNARY: Final = (
    b"/etcdserverpb.KV/Range",
    b"/etcdserverpb.KV/Put",
    b"/etcdserverpb.KV/DeleteRange",
    b"/etcdserverpb.KV/Txn",
    b"/etcdserverpb.KV/Compact",
    b"/etcdserverpb.Lease/LeaseTimeToLive",
    b"/etcdserverpb.Lease/LeaseRevoke",
)

# Answers a message, or raises EtcdError.
Answer = Callable[[bytes], bytes]


class ScriptedStream:
    """A streaming call: what came, and `call` to answer it."""

    def __init__(self, member: ScriptedMember, call: Call) -> None:
        self.call = call
        self.received: list[bytes] = []
        self.is_closed = False
        member.streams.append(self)

    def on_message(self, message: bytes, /) -> None:
        self.received.append(message)

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        pass

    def on_close(self, error: int, /) -> None:
        self.is_closed = True

    def watch_request(self, number: int = 0) -> rpc.WatchCreateRequest:
        return rpc.WatchRequest.FromString(self.received[number]).create_request

    def send(self, response: rpc.WatchResponse | rpc.LeaseKeepAliveResponse) -> None:
        self.call.write(response.SerializeToString())


class ScriptedMember:
    """`revision` is what it tells in headers; `calls` and `streams` are what came."""

    def __init__(self) -> None:
        self.revision = 5
        self.calls: list[tuple[bytes, bytes, bytes | None]] = []  # Path, message and token.
        self.streams: list[ScriptedStream] = []
        self.answers: dict[bytes, Answer] = {KV_RANGE.path: self._range}
        self.address = ""

    def _range(self, _: bytes) -> bytes:
        return rpc.RangeResponse(header=rpc.ResponseHeader(revision=self.revision)).SerializeToString()

    def methods(self) -> dict[bytes, UnaryMethod | StreamMethod]:
        methods: dict[bytes, UnaryMethod | StreamMethod] = {path: UnaryMethod(self._handle) for path in UNARY}
        for path in (WATCH_PATH, LEASE_KEEP_ALIVE_PATH, b"/etcdserverpb.Maintenance/Snapshot"):
            methods[path] = StreamMethod(lambda call: ScriptedStream(self, call))
        return methods

    def _handle(self, call: Call) -> None:
        self.calls.append((call.path, call.message, call.metadata(b"token")))
        try:
            call.respond(self.answers.get(call.path, lambda _: b"")(call.message))
        except EtcdError as error:
            call.fail(error.code, error.text)


@asynccontextmanager
async def scripted_member(*, port: int = 0, tls: Credentials | None = None) -> AsyncIterator[ScriptedMember]:
    member = ScriptedMember()
    loop = asyncio.get_running_loop()
    server = GrpcServer(member.methods(), loop=loop)
    secure = None
    if tls is not None:
        secure = TlsServer(tls, HandshakeLimiter(loop), loop=loop, log=silent_logger(), checks_addresses=False)
    mux = Mux(loop=loop, http2=server, http1=None, tls=secure)
    listener = Listener("127.0.0.1", port, mux.connection, loop=loop)
    await listener.start()
    member.address = f"127.0.0.1:{listener.port}"
    try:
        yield member
    finally:
        listener.close()
        server.abort()


@asynccontextmanager
async def open_members(*addresses: str, limits=LIMITS) -> AsyncIterator[tuple[MemberChannels, TaskOwner]]:
    failures: list[BaseException] = []
    tasks = TaskOwner(failures.append)
    members = MemberChannels(addresses, limits=limits, tasks=tasks, log=silent_logger())
    try:
        async with asyncio.timeout(PATIENCE_SECONDS):
            yield members, tasks
    finally:
        await tasks.close()
        members.close()
    assert not failures


class UnaryCall(FakeCall):
    """A client's call with one answer."""

    def __init__(self, path: bytes, message: bytes = b"", token: bytes = b"") -> None:
        super().__init__(metadata={b"token": token} if token else {})
        self.path = path
        self.message = message
