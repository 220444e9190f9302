"""Questions about leases that the proxy does not only pass on."""

import asyncio

from etcdkit.client.rpc.method import LEASE_REVOKE, LEASE_TIME_TO_LIVE
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.forwarding import Forwarding
from etcdkit.proxy.grpc.lease import LeaseProxy
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from tests.unit.proxy.grpc.proxied_call import ProxiedCall, ask
from tests.unit.proxy.grpc.scripted_member import open_members, scripted_member


def test_keys_that_went_with_a_lease_are_not_cached_and_others_keys_not_told() -> None:
    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            forwarding, cache = Forwarding(members, tasks), RangeCache(lambda: 0.0)
            proxy = LeaseProxy(forwarding, Namespace(b"p/"), cache)
            cache.finish(cache.begin((b"", b""), b"a", b""), b"answer")
            await ask(forwarding.answering(proxy.revoke), ProxiedCall(LEASE_REVOKE.path))
            assert len(cache) == 0

            told = rpc.LeaseTimeToLiveResponse(ID=1, keys=[b"p/a", b"b"]).SerializeToString()
            member.answers[LEASE_TIME_TO_LIVE.path] = lambda _: told
            answer = await ask(forwarding.answering(proxy.time_to_live), ProxiedCall(LEASE_TIME_TO_LIVE.path))
            assert list(rpc.LeaseTimeToLiveResponse.FromString(answer).keys) == [b"a"]

    asyncio.run(run())
