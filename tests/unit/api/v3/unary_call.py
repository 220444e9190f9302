"""A unary call without a transport, and the v3 API of a running server to give it to."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from google.protobuf.message import Message

from etcdkit.api.v3.cluster import ClusterApi
from etcdkit.api.v3.dispatch import Dispatcher
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.kv import KvApi
from etcdkit.api.v3.lease import LeaseApi
from etcdkit.api.v3.maintenance import MaintenanceApi
from etcdkit.embed.grpc_methods import make_txn_precheck
from etcdkit.pb.rpc_pb2 import PutRequest, PutResponse
from etcdkit.server.server import Server
from tests.support.event_loop import until
from tests.support.server.running_server import running_server


class UnaryCall:
    """Notes its one answer, and that there is only one."""

    connection: object = None
    accounts = None

    def __init__(self, message: bytes) -> None:
        self.user: object = None
        self.path = b"/etcdserverpb.KV/Put"
        self.message = message
        self.peer = "127.0.0.1:1"
        self.deadline: float | None = None
        self.closed = False
        self.response: bytes | None = None
        self.status: tuple[int, str] | None = None

    @property
    def is_answered(self) -> bool:
        return self.response is not None or self.status is not None

    def peer_common_name(self) -> bytes | None:
        return None

    def metadata(self, name: bytes) -> bytes | None:
        return None

    def respond(self, message: bytes | list[bytes]) -> None:
        assert not self.is_answered, "answered twice"
        self.response = b"".join(message) if isinstance(message, list) else message

    def fail(self, code: int, text: str) -> None:
        assert not self.is_answered, "answered twice"
        self.status = (code, text)

    def start(self) -> None:
        raise AssertionError("a unary call has no stream")

    def write(self, message: bytes | list[bytes]) -> bool:
        raise AssertionError("a unary call has no stream")

    def finish(self, code: int = 0, text: str = "") -> None:
        raise AssertionError("a unary call has no stream")

    def pause_reading(self) -> None:
        raise AssertionError("a unary call has no stream")

    def resume_reading(self) -> None:
        raise AssertionError("a unary call has no stream")


class Api:
    """The handlers of one server, each of which is given a call."""

    def __init__(self, server: Server, dispatcher: Dispatcher, txn_ops_max: int) -> None:
        self.server = server
        self.header = HeaderEncoder(
            cluster_id=server.cluster_id,
            member_id=server.member_id,
            get_term=lambda: server.raft.term,
            get_revision=lambda: server.store.current_revision,
        )
        self.dispatcher = dispatcher
        self.kv = KvApi(
            server.reads,
            self.dispatcher,
            self.header,
            server.upkeep.compactions,
            make_txn_precheck(server),
            txn_ops_max=txn_ops_max,
        )
        self.lease = LeaseApi(
            self.dispatcher,
            self.header,
            server.state.lessor,
            server.environment.random,
            server.leases.renewer,
            server.state.applier.permissions,
        )
        self.cluster = ClusterApi(
            server.service, self.dispatcher, self.header, server.membership, server.cluster.reconfiguration
        )
        self.maintenance = MaintenanceApi(
            self.dispatcher,
            self.header,
            server.upkeep.maintenance,
            server.cluster.leader_transfer,
            server.cluster.downgrades,
            server.tasks,
        )

    async def ask[Response: Message](
        self, handle: Callable[[Any], None], request: Message, kind: type[Response]
    ) -> Response:
        """Return the response; an error fails the test."""
        call = await self.call(handle, request.SerializeToString())
        assert call.status is None and call.response is not None, call.status
        return kind.FromString(call.response)

    async def refusal(self, handle: Callable[[Any], None], request: Message) -> tuple[int, str]:
        call = await self.call(handle, request.SerializeToString())
        assert call.status is not None, call.response
        return call.status

    async def call(self, handle: Callable[[Any], None], message: bytes) -> UnaryCall:
        call = UnaryCall(message)
        handle(call)
        await until(lambda: call.is_answered)
        return call


@asynccontextmanager
async def open_api(directory: Path, *, elect: bool = True, txn_ops_max: int = 4, **settings: Any) -> AsyncIterator[Api]:
    async with running_server(directory, elect=elect, **settings) as (server, grpc):
        yield Api(server, grpc.dispatcher, txn_ops_max)


async def put(api: Api, key: bytes = b"a", value: bytes = b"v") -> None:
    await api.ask(api.kv.put, PutRequest(key=key, value=value), PutResponse)
