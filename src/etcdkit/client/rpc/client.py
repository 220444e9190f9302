# Generated from client/rpc/aio.py by tools/generate_sync_client.py. Do not edit.
"""The thin client: the services and watches, above the calls and streams of its base class."""

# Most runs of etcdctl watch nothing. Members use the asynchronous half, so that imports at once.
__lazy_modules__ = ["etcdkit.client.rpc.watch"]

from typing import Self

from etcdkit.client.rpc.caller import Caller
from etcdkit.client.rpc.caller import Login as Login
from etcdkit.client.rpc.method import USE_DEFAULT as USE_DEFAULT
from etcdkit.client.rpc.services import Auth, Cluster, Kv, Leases, Maintenance
from etcdkit.client.rpc.watch import Watcher
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class RpcClient(Caller):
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

    def watch(self, request: WatchCreateRequest) -> Watcher:
        """Watch a range; build the request with `etcdkit.client.rpc.request.watch_request`."""
        return Watcher(self, request)

    @property
    def rpc(self) -> Self:
        """Itself, as the `Client` above has it: a lease takes either of them."""
        return self
