"""The table of the gRPC proxy's methods: maps each path to its handler."""

from typing import Final

from etcdkit.pb.rpc_table import READ, RPC_BY_NAME, UNARY, RpcSpec
from etcdkit.proxy.grpc.cluster import Registry
from etcdkit.proxy.grpc.forwarding import Forwarding
from etcdkit.proxy.grpc.keep_alive import KeepAliveProxy
from etcdkit.proxy.grpc.kv import KvProxy
from etcdkit.proxy.grpc.lease import LeaseProxy
from etcdkit.proxy.grpc.watch import WatchProxy
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod

type Methods = dict[bytes, UnaryMethod | StreamMethod]

NOT_SERVED: Final = ("KV/RangeStream", "Health/", "Traffic/")


def build_methods(
    forwarding: Forwarding,
    kv: KvProxy,
    watch: WatchProxy,
    keep_alive: KeepAliveProxy,
    lease: LeaseProxy,
    registry: Registry | None,
) -> Methods:
    """Return the methods. Without a registry, MemberList returns the cluster's real members."""
    own: dict[str, UnaryMethod | StreamMethod] = {
        "KV/Range": forwarding.answering(kv.range),
        "KV/Put": forwarding.answering(kv.put),
        "KV/DeleteRange": forwarding.answering(kv.delete_range),
        "KV/Txn": forwarding.answering(kv.txn),
        "KV/Compact": forwarding.answering(kv.compact),
        "Watch/Watch": StreamMethod(watch.open),
        "Lease/LeaseKeepAlive": StreamMethod(keep_alive.open),
        "Lease/LeaseRevoke": forwarding.answering(lease.revoke),
        "Lease/LeaseTimeToLive": forwarding.answering(lease.time_to_live),
    }
    if registry is not None:
        own["Cluster/MemberList"] = forwarding.answering(registry.member_list)
    served = [spec for spec in RPC_BY_NAME.values() if not spec.name.startswith(NOT_SERVED)]
    return {spec.path: own[spec.name] if spec.name in own else _forward(forwarding, spec) for spec in served}


def _forward(forwarding: Forwarding, spec: RpcSpec) -> UnaryMethod | StreamMethod:
    """Forward it unchanged. Reads are repeated if the answer was interrupted, changes are not."""
    if spec.form == UNARY:
        return forwarding.unary(is_repeatable=spec.effect == READ, is_urgent=spec.is_urgent)
    return forwarding.stream(may_stall=spec.may_stall)
