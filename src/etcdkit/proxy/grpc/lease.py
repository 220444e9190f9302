"""The Lease service of the gRPC proxy, without renewals (`keep_alive`)."""

from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.forwarding import Forwarding
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.transport.grpc.call import Call


class LeaseProxy:
    """Functions for `Forwarding.answering`."""

    def __init__(self, forwarding: Forwarding, namespace: Namespace, cache: RangeCache) -> None:
        self._forwarding = forwarding
        self._namespace = namespace
        self._cache = cache

    async def revoke(self, call: Call) -> bytes:
        try:
            return await self._forwarding.ask(call, call.message, is_repeatable=False)
        finally:  # Any keys may have been deleted with the lease.
            self._cache.clear()

    async def time_to_live(self, call: Call) -> bytes:
        answer = await self._forwarding.ask(call, call.message, is_repeatable=True)
        if not self._namespace.prefix:
            return answer
        response = rpc.LeaseTimeToLiveResponse.FromString(answer)
        self._namespace.take_from_lease(response)
        return response.SerializeToString()
