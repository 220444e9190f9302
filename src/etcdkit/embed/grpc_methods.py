"""The table of a member's gRPC methods: maps each path to its handler."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from etcdkit.api.traffic.traffic import Traffic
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
from etcdkit.api.v3.interceptors.traffic import TrafficInterceptor
from etcdkit.api.v3.interceptors.traffic_streams import ObservedPermission
from etcdkit.api.v3.kv import KvApi
from etcdkit.api.v3.lease import LeaseApi
from etcdkit.api.v3.lease_keepalive import LeaseKeepAliveApi
from etcdkit.api.v3.local import LocalMethods
from etcdkit.api.v3.lock import LockApi
from etcdkit.api.v3.maintenance import MaintenanceApi
from etcdkit.api.v3.range_stream import RangeStreamApi
from etcdkit.api.v3.top import TopApi
from etcdkit.api.v3.watch import WatchApi
from etcdkit.api.v3.watch_call import Scheduler
from etcdkit.base.errors import UNAVAILABLE, Stopped
from etcdkit.base.loop.allowance import get_allowance
from etcdkit.embed.settings.config import Config
from etcdkit.embed.traffic import build_traffic
from etcdkit.pb.rpc_table import RPC_BY_NAME, UNARY
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.requests.txn_precheck import TxnPrecheck
from etcdkit.server.server import Server
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod

type Methods = dict[bytes, UnaryMethod | StreamMethod]
type Handlers = dict[str, Callable[[Call], Any]]  # by the names of `pb.rpc_table`


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class GrpcApi:
    """The v3 API of a server."""

    methods: Methods
    dispatcher: Dispatcher
    watch: WatchApi
    keep_alive: LeaseKeepAliveApi
    election: ElectionApi
    health: HealthApi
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
        self.election.cut_leaderless()

    # -- shutdown

    def dismiss_waiters(self) -> None:
        """End the inner watches of Lock and Election calls that require a leader. Each deletes its key, and fails."""
        self.local.end_calls(UNAVAILABLE, Stopped.text, only=lambda origin: origin.metadata(b"hasleader") == b"true")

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
        get_term=partial(getattr, server.state.applier, "term"),  # runs for each response, where a lambda is slower
        get_revision=lambda: server.store.current_revision,
    )


def _make_slow_calls(server: Server, config: Config) -> SlowCalls:
    seconds = config.warning_unary_request_duration_seconds
    return SlowCalls(server.log, slow_seconds=seconds, call_later=server.environment.loop.call_later)


def make_txn_precheck(server: Server) -> TxnPrecheck:
    return TxnPrecheck(
        server.store,
        server.state.applier.permissions,
        limit=server.reads.limit,
        wait_caught_up=server.reads.wait_linearizable,
        may_run_upstream=server.peers.may_run_upstream,
    )


def _make_kv(server: Server, config: Config, dispatcher: Dispatcher, header: HeaderEncoder) -> KvApi:
    return KvApi(
        server.reads,
        dispatcher,
        header,
        server.upkeep.compactions,
        make_txn_precheck(server),
        txn_ops_max=config.max_txn_ops,
        checks_sort_order=config.behavior.checks_sort_order,
    )


def build_grpc_api(server: Server, config: Config, scheduler: Scheduler) -> GrpcApi:
    service, raft, tasks, state = server.service, server.raft, server.tasks, server.state
    renewer, reconfiguration = server.leases.renewer, server.cluster.reconfiguration
    header, has_leader = _make_header(server), lambda: raft.leader_id != 0
    authenticator = Authenticator(server.auth, server.log, _common_name if config.client_cert_auth else no_common_name)
    user_check = _make_user_check(server, authenticator)
    dispatcher = Dispatcher(service, header, tasks, _make_slow_calls(server, config), recheck=user_check.recheck)
    kv = _make_kv(server, config, dispatcher, header)
    permissions = state.applier.permissions
    lease = LeaseApi(dispatcher, header, state.lessor, server.environment.random, renewer, permissions)
    cluster = ClusterApi(service, dispatcher, header, server.membership, reconfiguration)
    maintenance = MaintenanceApi(
        dispatcher, header, server.upkeep.maintenance, server.cluster.leader_transfer, server.cluster.downgrades, tasks
    )
    auth = AuthApi(
        service, dispatcher, header, permissions.auth, server.passwords, server.log, server.peers.may_run_upstream
    )
    permission = StreamPermission(authenticator, permissions)
    traffic = TrafficInterceptor(build_traffic(server, config), permissions.auth, authenticator)
    dispatcher.on_large_answer = traffic.count_large_answer
    observed = ObservedPermission(traffic, permission)
    budget = server.budget
    budget.lacks_token = authenticator.lacks_token
    watch = WatchApi(
        server.watches,
        budget,
        loop=scheduler,
        has_leader=has_leader,
        permission=observed,
        count_events=traffic.count_events,
    )
    keep_alive = LeaseKeepAliveApi(renewer, header, has_leader=has_leader, permission=observed)
    ranges = RangeStreamApi(service, server.store, header, permission, budget, has_leader=has_leader, tasks=tasks)
    health = HealthApi()
    methods: Methods = {}
    local = LocalMethods(methods)  # Lock and Election use the other methods
    election = ElectionApi(local, tasks)
    handlers = {
        **_key_handlers(kv, ranges, watch, lease, keep_alive),
        **_member_handlers(cluster, maintenance, health, TopApi(traffic.traffic, header, permissions.auth)),
        **_auth_handlers(auth),
        **_queue_handlers(LockApi(local, tasks), election),
    }
    methods.update(_bind(handlers))
    return GrpcApi(
        methods=methods,
        dispatcher=dispatcher,
        watch=watch,
        keep_alive=keep_alive,
        election=election,
        health=health,
        interceptors=_add_interceptors(server, methods, user_check, traffic),
        local=local,
        gateway=_make_gateway(methods, traffic),
        traffic=traffic.traffic,
    )


def _bind(handlers: Handlers) -> Methods:
    assert handlers.keys() == RPC_BY_NAME.keys(), "each method needs a handler and a row in the table"
    methods: Methods = {}
    for name, spec in RPC_BY_NAME.items():
        if spec.form == UNARY:
            methods[spec.path] = UnaryMethod(handlers[name], is_urgent=spec.is_urgent)
        else:
            methods[spec.path] = StreamMethod(handlers[name], may_stall=spec.may_stall)
    return methods


def _make_gateway(methods: Methods, traffic: TrafficInterceptor) -> LocalMethods:
    gateway = LocalMethods(methods, are_counted=True)
    gateway.note_refusal = traffic.note_refusal
    return gateway


def _make_user_check(server: Server, authenticator: Authenticator) -> AuthInterceptor:
    return AuthInterceptor(
        server.auth,
        authenticator,
        progress=server.raft,
        reader=server.service,
        tasks=server.tasks,
        translates_errors=server.settings.behavior.translates_maintenance_errors,
    )


def _add_interceptors(
    server: Server, methods: Methods, user_check: AuthInterceptor, traffic: TrafficInterceptor
) -> Interceptors:
    """Install the interceptors that are needed now, and again when the member's status changes."""
    behavior = server.settings.behavior
    if behavior.checks_client_api_version:
        check_client_versions(methods.values())
    interceptors = Interceptors(methods, server.raft, user_check, server.replay, behavior.not_capable_code, traffic)
    interceptors.refresh()
    return interceptors


def _key_handlers(
    kv: KvApi, ranges: RangeStreamApi, watch: WatchApi, lease: LeaseApi, keep_alive: LeaseKeepAliveApi
) -> Handlers:
    return {
        "KV/Range": kv.range,
        "KV/RangeStream": ranges.open,
        "KV/Put": kv.put,
        "KV/DeleteRange": kv.delete_range,
        "KV/Txn": kv.txn,
        "KV/Compact": kv.compact,
        "Watch/Watch": watch.open,
        "Lease/LeaseGrant": lease.grant,
        "Lease/LeaseRevoke": lease.revoke,
        "Lease/LeaseKeepAlive": keep_alive.open,
        "Lease/LeaseTimeToLive": lease.time_to_live,
        "Lease/LeaseLeases": lease.leases,
    }


def _member_handlers(cluster: ClusterApi, maintenance: MaintenanceApi, health: HealthApi, top: TopApi) -> Handlers:
    return {
        "Cluster/MemberAdd": cluster.member_add,
        "Cluster/MemberRemove": cluster.member_remove,
        "Cluster/MemberUpdate": cluster.member_update,
        "Cluster/MemberPromote": cluster.member_promote,
        "Cluster/MemberList": cluster.member_list,
        "Maintenance/Alarm": maintenance.alarm,
        "Maintenance/Status": maintenance.status,
        "Maintenance/Defragment": maintenance.defragment,
        "Maintenance/Hash": maintenance.hash,
        "Maintenance/HashKV": maintenance.hash_kv,
        "Maintenance/Snapshot": maintenance.snapshot,
        "Maintenance/MoveLeader": maintenance.move_leader,
        "Maintenance/Downgrade": maintenance.downgrade,
        "Health/Check": health.check,
        "Health/List": health.list,
        "Health/Watch": health.watch,
        "Traffic/Top": top.top,
    }


def _auth_handlers(auth: AuthApi) -> Handlers:
    return {
        "Auth/AuthEnable": auth.auth_enable,
        "Auth/AuthDisable": auth.auth_disable,
        "Auth/AuthStatus": auth.auth_status,
        "Auth/Authenticate": auth.authenticate,
        "Auth/UserAdd": auth.user_add,
        "Auth/UserGet": auth.user_get,
        "Auth/UserList": auth.user_list,
        "Auth/UserDelete": auth.user_delete,
        "Auth/UserChangePassword": auth.user_change_password,
        "Auth/UserGrantRole": auth.user_grant_role,
        "Auth/UserRevokeRole": auth.user_revoke_role,
        "Auth/RoleAdd": auth.role_add,
        "Auth/RoleGet": auth.role_get,
        "Auth/RoleList": auth.role_list,
        "Auth/RoleDelete": auth.role_delete,
        "Auth/RoleGrantPermission": auth.role_grant_permission,
        "Auth/RoleRevokePermission": auth.role_revoke_permission,
    }


def _queue_handlers(lock: LockApi, election: ElectionApi) -> Handlers:
    return {
        "Lock/Lock": lock.lock,
        "Lock/Unlock": lock.unlock,
        "Election/Campaign": election.campaign,
        "Election/Proclaim": election.proclaim,
        "Election/Leader": election.leader,
        "Election/Observe": election.observe,
        "Election/Resign": election.resign,
    }


def _common_name(call: Call) -> bytes | None:
    return call.peer_common_name()


class GuardedScheduler:
    """Slices and timers of watches: an exception in a callback ends the member, and is not only logged."""

    def __init__(self, loop: asyncio.AbstractEventLoop, raft_loop: RaftLoop) -> None:
        self._loop = loop
        self._raft_loop = raft_loop

    def call_soon(self, callback: Callable[[], None], /) -> None:
        # If a step waited for its turn among other work, a watcher that is behind would never reach a flood of writes.
        self._loop.call_soon(get_allowance(self._loop).run_charged, partial(self._raft_loop.guard, callback))

    def call_later(self, seconds: float, callback: Callable[[], None], /) -> object:
        return self._loop.call_later(seconds, self._raft_loop.guard, callback)
