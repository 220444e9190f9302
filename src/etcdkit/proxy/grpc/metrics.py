"""The metrics of the gRPC proxy at /proxy/metrics: etcd_grpc_proxy_*, and those of the process."""

from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.proxy.grpc.watch import WatchProxy
from etcdkit.server.metrics.text_format import Kind, MetricsPage, build_family


class ProxyMetrics:
    """Collects the current values at each scrape."""

    def __init__(self, cache: RangeCache, watches: WatchProxy) -> None:
        self._cache = cache
        self._watches = watches
        self._page = MetricsPage()

    def text(self) -> bytes:
        cache, watches = self._cache, self._watches
        rows: tuple[tuple[str, Kind, int, str], ...] = (
            ("cache_hits_total", "gauge", cache.hits, "Reads that were answered from the cache."),
            ("cache_keys_total", "gauge", len(cache), "Answers in the cache."),
            ("cache_misses_total", "gauge", cache.misses, "Serializable reads that had to be passed on."),
            ("events_coalescing_total", "counter", watches.events_saved, "Events that no member had to send again."),
            ("watchers_coalescing_total", "gauge", watches.watches_saved, "Watches that no member has to keep."),
        )
        return self._page.text(
            build_family(f"etcd_grpc_proxy_{name}", kind, text, value) for name, kind, value, text in rows
        )
