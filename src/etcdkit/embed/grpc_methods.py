"""The table of a member's gRPC methods: maps each path to its handler."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from etcdkit.api.traffic.top import TOP_PATH, TopApi
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.traffic.v3 import TrafficInterceptor
from etcdkit.api.traffic.v3_streams import ObservedPermission
from etcdkit.api.v3.auth import AuthApi
from etcdkit.api.v3.cluster import ClusterApi
from etcdkit.api.v3.dispatch import Dispatcher
from etcdkit.api.v3.election import ElectionApi
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.health import HealthApi
from etcdkit.api.v3.interceptors.auth import AuthInterceptor
from etcdkit.api.v3.interceptors.authentication import Authenticator, no_common_name
from etcdkit.api.v3.interceptors.client_version import check_client_versions
from etcdkit.api.v3.interceptors.member_state import Interceptors
from etcdkit.api.v3.interceptors.slow_calls import SlowCalls
from etcdkit.api.v3.interceptors.stream_permission import StreamPermission
from etcdkit.api.v3.kv import KvApi
from etcdkit.api.v3.lease import LeaseApi
from etcdkit.api.v3.lease_keepalive import LeaseKeepAliveApi
from etcdkit.api.v3.local import LocalMethods
from etcdkit.api.v3.lock import LockApi
from etcdkit.api.v3.maintenance import MaintenanceApi
from etcdkit.api.v3.paused_streams import PausedStreams, Scheduler
from etcdkit.api.v3.range_stream import RangeStreamApi
from etcdkit.api.v3.watch import WatchApi
from etcdkit.base.errors import UNAVAILABLE, Stopped
from etcdkit.base.tasks import TaskOwner
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.urls import read_urls
from etcdkit.embed.traffic import build_traffic
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.server import Server
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2._nghttp2 import StreamMethod, UnaryMethod

Methods = dict[bytes, UnaryMethod | StreamMethod]


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class GrpcApi:
    """The v3 API of a server."""

    methods: Methods
    dispatcher: Dispatcher
    watch: WatchApi
    keep_alive: LeaseKeepAliveApi
    interceptors: Interceptors
    local: LocalMethods
    gateway: LocalMethods
    traffic: Traffic

    def tick(self, now: float) -> None:
        self.watch.flush()
        self.keep_alive.tick()
        self.traffic.tick(now)

    def cut_leaderless(self) -> None:
        """End the calls that require a leader."""
        self.watch.cut_leaderless()
        self.keep_alive.cut_leaderless()

    # -- shutdown

    def end_local_calls(self) -> None:
        """End the calls that did not come over a socket: the member stops."""
        for calls in (self.local, self.gateway):
            calls.end_calls(UNAVAILABLE, Stopped.text)

    def shut(self) -> None:
        """The member has failed: refuse every call from now on."""
        self.interceptors.shut()
        self.end_local_calls()


def _make_header(server: Server) -> HeaderEncoder:
    return HeaderEncoder(
        cluster_id=server.cluster_id,
        member_id=server.member_id,
        get_term=lambda: server.raft.term,
        get_revision=lambda: server.store.current_revision,
    )


def build_grpc_api(server: Server, config: Config, scheduler: Scheduler) -> GrpcApi:
    service, raft, tasks, state = server.service, server.raft, server.tasks, server.state
    renewer, reconfiguration = server.leases.renewer, server.cluster.reconfiguration
    header, has_leader = _make_header(server), lambda: raft.leader_id != 0
    slow_calls = SlowCalls(
        server.log,
        slow_seconds=config.warning_unary_request_duration_seconds,
        call_later=server.environment.loop.call_later,
    )
    dispatcher = Dispatcher(service, header, tasks, slow_calls)
    kv = KvApi(
        service,
        server.reads,
        dispatcher,
        header,
        server.upkeep.compactions,
        txn_ops_max=config.max_txn_ops,
        checks_sort_order=config.behavior.checks_sort_order,
    )
    permissions = state.applier.permissions
    lease = LeaseApi(dispatcher, header, state.lessor, server.request_ids, renewer, permissions)
    cluster = ClusterApi(service, dispatcher, header, server.membership, reconfiguration, read_urls)
    maintenance = MaintenanceApi(
        dispatcher, header, server.upkeep.maintenance, server.cluster.leader_transfer, server.cluster.downgrades, tasks
    )
    auth = AuthApi(service, dispatcher, header, permissions.auth, server.passwords, server.log)
    common_name = _common_name if config.client_cert_auth else no_common_name
    authenticator = Authenticator(permissions.auth, server.log, common_name)
    permission = StreamPermission(authenticator, permissions)
    traffic = TrafficInterceptor(build_traffic(server, config), permissions.auth, authenticator)
    observed = ObservedPermission(traffic, permission)
    paused = PausedStreams(scheduler)
    watch = WatchApi(server.watches, paused, loop=scheduler, has_leader=has_leader, permission=observed)
    keep_alive = LeaseKeepAliveApi(renewer, header, has_leader=has_leader, permission=observed)
    ranges = RangeStreamApi(service, server.store, header, permission, paused, has_leader=has_leader, tasks=tasks)
    methods: Methods = {
        **_kv_methods(kv, ranges),
        b"/etcdserverpb.Watch/Watch": StreamMethod(watch.open),
        **_lease_methods(lease, keep_alive),
        **_cluster_methods(cluster),
        **_maintenance_methods(maintenance),
        **_auth_methods(auth),
        **_health_methods(HealthApi()),
        TOP_PATH: UnaryMethod(TopApi(traffic.traffic, header, permissions.auth).top),
    }
    local = LocalMethods(methods)
    _add_queues(methods, local, tasks)
    return GrpcApi(
        methods=methods,
        dispatcher=dispatcher,
        watch=watch,
        keep_alive=keep_alive,
        interceptors=_add_interceptors(server, methods, authenticator, traffic),
        local=local,
        gateway=LocalMethods(methods, are_counted=True),
        traffic=traffic.traffic,
    )


def _add_interceptors(
    server: Server, methods: Methods, authenticator: Authenticator, traffic: TrafficInterceptor
) -> Interceptors:
    """Install the interceptors that are needed now, and again when the member's status changes."""
    auth, behavior = server.auth, server.settings.behavior
    if behavior.checks_client_api_version:
        check_client_versions(methods.values())
    user_check = AuthInterceptor(
        auth,
        authenticator,
        progress=server.raft,
        reader=server.service,
        tasks=server.tasks,
        translates_errors=behavior.translates_maintenance_errors,
    )
    interceptors = Interceptors(methods, server.raft, user_check, server.replay, behavior.not_capable_code, traffic)
    interceptors.refresh()
    return interceptors


def _add_queues(methods: Methods, local: LocalMethods, tasks: TaskOwner) -> None:
    """Add Lock and Election, which use the other methods. All but Observe are unary on the wire."""
    lock = LockApi(local, tasks)
    election = ElectionApi(local, tasks)
    methods[b"/v3lockpb.Lock/Lock"] = StreamMethod(lock.lock)
    methods[b"/v3lockpb.Lock/Unlock"] = StreamMethod(lock.unlock)
    methods[b"/v3electionpb.Election/Campaign"] = StreamMethod(election.campaign)
    methods[b"/v3electionpb.Election/Proclaim"] = StreamMethod(election.proclaim)
    methods[b"/v3electionpb.Election/Leader"] = StreamMethod(election.leader)
    methods[b"/v3electionpb.Election/Observe"] = StreamMethod(election.observe)
    methods[b"/v3electionpb.Election/Resign"] = StreamMethod(election.resign)


def _kv_methods(kv: KvApi, ranges: RangeStreamApi) -> Methods:
    return {
        b"/etcdserverpb.KV/Range": UnaryMethod(kv.range),
        b"/etcdserverpb.KV/RangeStream": StreamMethod(ranges.open),
        b"/etcdserverpb.KV/Put": UnaryMethod(kv.put),
        b"/etcdserverpb.KV/DeleteRange": UnaryMethod(kv.delete_range),
        b"/etcdserverpb.KV/Txn": UnaryMethod(kv.txn),
        b"/etcdserverpb.KV/Compact": UnaryMethod(kv.compact),
    }


def _health_methods(health: HealthApi) -> Methods:
    return {
        b"/grpc.health.v1.Health/Check": UnaryMethod(health.check),
        b"/grpc.health.v1.Health/List": UnaryMethod(health.list),
        b"/grpc.health.v1.Health/Watch": StreamMethod(health.watch),
    }


def _lease_methods(lease: LeaseApi, keep_alive: LeaseKeepAliveApi) -> Methods:
    return {
        b"/etcdserverpb.Lease/LeaseGrant": UnaryMethod(lease.grant),
        b"/etcdserverpb.Lease/LeaseRevoke": UnaryMethod(lease.revoke),
        b"/etcdserverpb.Lease/LeaseKeepAlive": StreamMethod(keep_alive.open),
        b"/etcdserverpb.Lease/LeaseTimeToLive": UnaryMethod(lease.time_to_live),
        b"/etcdserverpb.Lease/LeaseLeases": UnaryMethod(lease.leases),
    }


def _cluster_methods(cluster: ClusterApi) -> Methods:
    return {
        b"/etcdserverpb.Cluster/MemberAdd": UnaryMethod(cluster.member_add),
        b"/etcdserverpb.Cluster/MemberRemove": UnaryMethod(cluster.member_remove),
        b"/etcdserverpb.Cluster/MemberUpdate": UnaryMethod(cluster.member_update),
        b"/etcdserverpb.Cluster/MemberPromote": UnaryMethod(cluster.member_promote),
        b"/etcdserverpb.Cluster/MemberList": UnaryMethod(cluster.member_list),
    }


def _maintenance_methods(maintenance: MaintenanceApi) -> Methods:
    return {
        b"/etcdserverpb.Maintenance/Alarm": UnaryMethod(maintenance.alarm),
        b"/etcdserverpb.Maintenance/Status": UnaryMethod(maintenance.status),
        b"/etcdserverpb.Maintenance/Defragment": UnaryMethod(maintenance.defragment),
        b"/etcdserverpb.Maintenance/Hash": UnaryMethod(maintenance.hash),
        b"/etcdserverpb.Maintenance/HashKV": UnaryMethod(maintenance.hash_kv),
        b"/etcdserverpb.Maintenance/Snapshot": StreamMethod(maintenance.snapshot),
        b"/etcdserverpb.Maintenance/MoveLeader": UnaryMethod(maintenance.move_leader),
        b"/etcdserverpb.Maintenance/Downgrade": UnaryMethod(maintenance.downgrade),
    }


def _auth_methods(auth: AuthApi) -> Methods:
    return {
        b"/etcdserverpb.Auth/AuthEnable": UnaryMethod(auth.auth_enable),
        b"/etcdserverpb.Auth/AuthDisable": UnaryMethod(auth.auth_disable),
        b"/etcdserverpb.Auth/AuthStatus": UnaryMethod(auth.auth_status),
        b"/etcdserverpb.Auth/Authenticate": UnaryMethod(auth.authenticate),
        b"/etcdserverpb.Auth/UserAdd": UnaryMethod(auth.user_add),
        b"/etcdserverpb.Auth/UserGet": UnaryMethod(auth.user_get),
        b"/etcdserverpb.Auth/UserList": UnaryMethod(auth.user_list),
        b"/etcdserverpb.Auth/UserDelete": UnaryMethod(auth.user_delete),
        b"/etcdserverpb.Auth/UserChangePassword": UnaryMethod(auth.user_change_password),
        b"/etcdserverpb.Auth/UserGrantRole": UnaryMethod(auth.user_grant_role),
        b"/etcdserverpb.Auth/UserRevokeRole": UnaryMethod(auth.user_revoke_role),
        b"/etcdserverpb.Auth/RoleAdd": UnaryMethod(auth.role_add),
        b"/etcdserverpb.Auth/RoleGet": UnaryMethod(auth.role_get),
        b"/etcdserverpb.Auth/RoleList": UnaryMethod(auth.role_list),
        b"/etcdserverpb.Auth/RoleDelete": UnaryMethod(auth.role_delete),
        b"/etcdserverpb.Auth/RoleGrantPermission": UnaryMethod(auth.role_grant_permission),
        b"/etcdserverpb.Auth/RoleRevokePermission": UnaryMethod(auth.role_revoke_permission),
    }


def _common_name(call: Call) -> bytes | None:
    return call.peer_common_name()


class GuardedScheduler:
    """Timers for parts of the API: an exception in a callback ends the member, and is not only logged."""

    def __init__(self, loop: asyncio.AbstractEventLoop, raft_loop: RaftLoop) -> None:
        self._loop = loop
        self._raft_loop = raft_loop

    def call_soon(self, callback: Callable[[], None], /) -> object:
        return self._loop.call_soon(self._raft_loop.guard, callback)

    def call_later(self, seconds: float, callback: Callable[[], None], /) -> object:
        return self._loop.call_later(seconds, self._raft_loop.guard, callback)
