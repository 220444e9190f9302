"""The thin client: the services and watches, above the calls and streams of its base class."""

# sync: # Most runs of etcdctl watch nothing. Members use the asynchronous half, so that imports at once.
# sync: __lazy_modules__ = ["etcdkit.client.rpc.aio_watch"]

from typing import Self

from etcdkit.client.rpc.aio_caller import AsyncCaller
from etcdkit.client.rpc.aio_caller import AsyncLogin as AsyncLogin
from etcdkit.client.rpc.aio_services import Auth, Cluster, Kv, Leases, Maintenance
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.method import USE_DEFAULT as USE_DEFAULT
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class AsyncRpcClient(AsyncCaller):
    """A connection to one cluster, through one or more of its members."""

    kv: Kv
    lease: Leases
    cluster: Cluster
    maintenance: Maintenance
    auth: Auth

    def _add_services(self) -> None:
        self.kv = Kv(self)
        self.lease = Leases(self)
        self.cluster = Cluster(self)
        self.maintenance = Maintenance(self)
        self.auth = Auth(self)

    def watch(self, request: WatchCreateRequest) -> AsyncWatcher:
        """Watch a range; build the request with `etcdkit.client.rpc.request.watch_request`."""
        return AsyncWatcher(self, request)

    @property
    def rpc(self) -> Self:
        """Itself, as the `AsyncClient` above has it: a lease takes either of them."""
        return self
