"""The calls of a lock or an election inside the member, made for the client that asked for it.

Their errors keep their text, but the code becomes Unknown, as with etcd, whose services use its own client. A passed
deadline keeps its code. A stop and a withdrawal of access remain Unavailable, so that the client connects again.
"""

from google.protobuf.message import Message

from etcdkit.api.v3.local import LocalMethods, Origin
from etcdkit.base.errors import DEADLINE_EXCEEDED, UNKNOWN, EtcdError, Stopped, Timeout
from etcdkit.client.rpc.method import KV_RANGE, WATCH_PATH, Method
from etcdkit.client.rpc.queue import Queue
from etcdkit.pb import rpc_pb2
from etcdkit.state.auth.open_streams import AccessWithdrawn


class QueueCalls:
    """Implements `client.queue.Calls`."""

    def __init__(self, methods: LocalMethods, origin: Origin) -> None:
        self._methods = methods
        self._origin = origin

    async def call[Answer: Message](self, target: Method[Answer], request: Message) -> Answer:
        try:
            answer = await self._methods.unary(target.path, request.SerializeToString(), self._origin)
        except EtcdError as error:
            raise _for_client(error) from error
        return target.answer.FromString(answer)

    def watch(self, request: rpc_pb2.WatchCreateRequest) -> QueueWatch:
        return QueueWatch(self._methods, self._origin, request)


class WaiterCalls(QueueCalls):
    """The calls of Lock, Campaign and Observe. Reads wait for a quorum until the client leaves or the member stops.

    A waiter that failed without a quorum could not delete its key, which would take the lock later.
    """

    was_answered = False  # a call has succeeded

    async def call[Answer: Message](self, target: Method[Answer], request: Message) -> Answer:
        while True:
            try:
                answer = await super().call(target, request)
            except EtcdError as error:
                if target.path != KV_RANGE.path or error.text != Timeout.text:
                    raise
            else:
                self.was_answered = True
                return answer


class QueueWatch:
    """Implements `client.queue.Watch`."""

    def __init__(self, methods: LocalMethods, origin: Origin, request: rpc_pb2.WatchCreateRequest) -> None:
        self._stream = methods.open(WATCH_PATH, origin)
        self._request: rpc_pb2.WatchRequest | None = rpc_pb2.WatchRequest(create_request=request)

    async def read(self) -> rpc_pb2.WatchResponse:
        try:
            if self._request is not None:
                request, self._request = self._request, None
                await self._stream.send(request.SerializeToString())
            return rpc_pb2.WatchResponse.FromString(await self._stream.receive_only())
        except EtcdError as error:
            raise _for_client(error) from error

    def close(self) -> None:
        self._stream.cancel()


def _for_client(error: EtcdError) -> EtcdError:
    if error.code == DEADLINE_EXCEEDED:
        return EtcdError(error.text, DEADLINE_EXCEEDED)
    if error.text == AccessWithdrawn.text:
        return AccessWithdrawn()
    return Stopped() if error.text == Stopped.text else EtcdError(error.text, UNKNOWN)


def local_queue(methods: LocalMethods, origin: Origin, name: bytes) -> Queue:
    """Return the queue of a lock or an election for the client behind `origin`."""
    return Queue(QueueCalls(methods, origin), name)


def waiting_queue(methods: LocalMethods, origin: Origin, name: bytes) -> Queue:
    """Like `local_queue`, for a call that may last."""
    return Queue(WaiterCalls(methods, origin), name)
