"""The Lock service: callers wait in a queue, and the first one holds the lock. Source: v3lockpb.Lock."""

from etcdkit.api.v3.local import LocalMethods
from etcdkit.api.v3.queue_calls import QueueCalls, waiting_queue
from etcdkit.api.v3.waiting_call import unary_that_waits
from etcdkit.base.errors import UNKNOWN, EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.rpc.method import KV_DELETE_RANGE
from etcdkit.client.rpc.queue import LOCK_LOST_TEXT
from etcdkit.pb import rpc_pb2, v3lock_pb2
from etcdkit.transport.grpc.call import Call


class LockApi:
    """Handlers of Lock and Unlock."""

    def __init__(self, methods: LocalMethods, tasks: TaskOwner) -> None:
        self._methods = methods
        self.lock = unary_that_waits(tasks, v3lock_pb2.LockRequest.FromString, self._lock)
        self.unlock = unary_that_waits(tasks, v3lock_pb2.UnlockRequest.FromString, self._unlock)

    async def _lock(self, call: Call, request: v3lock_pb2.LockRequest) -> bytes:
        queue = waiting_queue(self._methods, call, request.name)
        place = await queue.enter(request.lease)
        header = await queue.wait_turn(place)
        if header is None:
            raise EtcdError(LOCK_LOST_TEXT, UNKNOWN)
        return v3lock_pb2.LockResponse(header=header, key=place.key).SerializeToString()

    async def _unlock(self, call: Call, request: v3lock_pb2.UnlockRequest) -> bytes:
        deletion = rpc_pb2.DeleteRangeRequest(key=request.key)
        header = (await QueueCalls(self._methods, call).call(KV_DELETE_RANGE, deletion)).header
        return v3lock_pb2.UnlockResponse(header=header).SerializeToString()
