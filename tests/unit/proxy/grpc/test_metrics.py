"""The proxy's own metrics; `compat/proxy/test_grpc_proxy_real.py` sees them move."""

import asyncio

from etcdkit.proxy.grpc.metrics import ProxyMetrics
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.proxy.grpc.watch import WatchProxy
from tests.unit.proxy.grpc.scripted_member import open_members


def test_names_are_those_of_etcd() -> None:
    async def run() -> list[str]:
        async with open_members("127.0.0.1:1") as (members, tasks):
            cache = RangeCache(lambda: 0.0)
            cache.finish(cache.begin((b"", b""), b"a", b""), b"")
            cache.find((b"", b""))
            text = ProxyMetrics(cache, WatchProxy(members, Namespace(b""), cache, tasks)).text().decode()
            return [line for line in text.splitlines() if line.startswith("etcd_")]

    assert asyncio.run(run()) == [
        "etcd_grpc_proxy_cache_hits_total 1",
        "etcd_grpc_proxy_cache_keys_total 1",
        "etcd_grpc_proxy_cache_misses_total 0",
        "etcd_grpc_proxy_events_coalescing_total 0",
        "etcd_grpc_proxy_watchers_coalescing_total 0",
    ]
