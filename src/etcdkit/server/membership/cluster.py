"""The cluster as one member administers it: changes of the members, the leader and the versions.

reconfiguration     add, remove, update and promote members
leader_transfer     let another member lead
failover            replace a leader that has exited or is removed
leader_placement    hand over without a request, if this member should not lead
versions            the cluster version; the leader raises it
downgrades          the way back by one minor version
publish             this member's name and client URLs
"""

import asyncio
from collections.abc import Callable
from typing import Final

from etcdkit.base.behavior import BEHAVIORS
from etcdkit.base.errors import EtcdError, Stopped
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.membership.cluster_version import VersionMonitor
from etcdkit.server.membership.downgrade import Downgrades
from etcdkit.server.membership.downgrade_monitor import DowngradeMonitor
from etcdkit.server.membership.failover import Failover
from etcdkit.server.membership.leader_placement import LeaderPlacement
from etcdkit.server.membership.leader_transfer import LeaderTransfer
from etcdkit.server.membership.leader_view import LeaderAddress
from etcdkit.server.membership.peer_requests import PeerVersions, PromotionForwarding
from etcdkit.server.membership.peers import Peers
from etcdkit.server.membership.publisher import MembershipPublisher, attributes_path
from etcdkit.server.membership.reconfiguration import Reconfiguration
from etcdkit.server.requests.service import Service
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.members.versions import MinorVersion, parse_version
from etcdkit.state.v2store import V2Store

PUBLISH_RETRY_SECONDS: Final = 0.1


class ClusterAdministration:
    """See the top of the file."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        membership: ClusterMembership,
        *,
        v2store: V2Store,
        raft: RaftNode,
        raft_loop: RaftLoop,
        service: Service,
        peers: Peers,
        leader: LeaderAddress,
        request_ids: RequestIdGenerator,
        tasks: TaskOwner,
        member_id: int,
        has_copy: Callable[[], bool],
    ) -> None:
        loop, log, fetch = environment.loop, environment.log, environment.fetch
        timeout_seconds = settings.request_timeout_seconds
        self._service = service
        self._publisher = MembershipPublisher(service, peers.newer, settings, v2store)
        self._newer = peers.newer
        self._has_told_of_newer = False
        self._membership = membership
        self._member_id = member_id
        self._has_copy = has_copy
        self._log = log
        self._has_leader = asyncio.Event()
        self.reconfiguration = Reconfiguration(
            loop=loop,
            raft_loop=raft_loop,
            raft=raft,
            membership=membership,
            connections=peers.network,
            request_ids=request_ids,
            member_id=member_id,
            is_strict=settings.strict_reconfig_check,
            timeout_seconds=timeout_seconds,
            wall_ns=environment.wall_ns,
            forward_promotion=PromotionForwarding(leader, fetch, clock=loop.time, timeout_seconds=timeout_seconds),
            prepare_removal=lambda member_id: self.failover.prepare_removal(member_id),
            log=log,
        )
        self.leader_transfer = LeaderTransfer(
            loop=loop,
            raft=raft,
            raft_loop=raft_loop,
            membership=membership,
            connections=peers.network,
            member_id=member_id,
            tick_seconds=settings.tick_seconds,
            timeout_seconds=timeout_seconds,
            log=log,
        )
        self._watch_leader(environment, settings, raft, raft_loop, peers, tasks)
        self._watch_versions(environment, settings, raft, peers)

    def _watch_leader(
        self,
        environment: Environment,
        settings: ServerSettings,
        raft: RaftNode,
        raft_loop: RaftLoop,
        peers: Peers,
        tasks: TaskOwner,
    ) -> None:
        transfer = self.leader_transfer
        self.failover: Failover = Failover(
            settings, peers.network, raft=raft, raft_loop=raft_loop, transfer=transfer, tasks=tasks, log=self._log
        )
        peers.report_to(self.failover, self.reconfiguration)
        self.leader_placement = LeaderPlacement(
            environment,
            settings,
            self._membership,
            raft=raft,
            raft_loop=raft_loop,
            transfer=transfer,
            wait_quorum=self._service.wait_quorum,
            has_copy=self._has_copy,
            tasks=tasks,
        )

    def _watch_versions(self, environment: Environment, settings: ServerSettings, raft: RaftNode, peers: Peers) -> None:
        log, fetch, timeout_seconds = environment.log, environment.fetch, settings.request_timeout_seconds
        self.versions = VersionMonitor(
            raft=raft,
            membership=self._membership,
            publisher=self._publisher,
            ask_versions=PeerVersions(fetch, timeout_seconds=timeout_seconds),
            stream_version=peers.network.server_version,
            member_id=self._member_id,
            log=log,
        )
        self.downgrades = Downgrades(self._service, self._membership, log)
        name = "etcdserver" if settings.behavior.lowers_version_first else "etcdcluster"
        self._downgrade_monitor = DowngradeMonitor(
            self.downgrades,
            raft=raft,
            membership=self._membership,
            ask_versions=PeerVersions(fetch, timeout_seconds=timeout_seconds, name=name),
            member_id=self._member_id,
            check_seconds=settings.downgrade_check_time_seconds,
            log=log,
        )

    def start(self, tasks: TaskOwner) -> None:
        """Watch over the versions from now on."""
        tasks.start(self.versions.run(self._tell_of_newer))
        tasks.start(self._downgrade_monitor.run())
        if self.leader_placement.is_enabled:
            tasks.start(self.leader_placement.run())

    def _tell_of_newer(self) -> None:
        """Log once that newer members wait for this one: unlike with Go's etcd, no new program upgrades it."""
        own = parse_version(self._membership.behavior.version)
        following = MinorVersion(own.major, own.minor + 1)
        if self._has_told_of_newer or self._membership.downgrade_target or str(following) not in BEHAVIORS:
            return
        if (member := self._newer.find(following)) is not None:
            self._has_told_of_newer = True
            log_warn(
                self._log,
                f"another member has a newer version, and the cluster stays at {own} while this one behaves as {own}; "
                f"to upgrade the cluster, restart this member with --behave-as={following}",
                remote_member_id=format_id(member.id),
            )

    def on_leader_change(self, leader_id: int, *, is_self: bool) -> None:
        if leader_id:
            self._has_leader.set()
        else:
            self._has_leader.clear()
        if is_self:
            self.versions.wake()

    async def publish(self, name: str, client_urls: tuple[str, ...]) -> None:
        """Publish this member's name and client URLs through raft; retry until it succeeds. Raise Stopped."""
        # Not from the membership: a member that has just joined knows the leader before it applies its own addition.
        attributes = Member(id=self._member_id, peer_urls=(), name=name, client_urls=client_urls)
        while True:
            await self._has_leader.wait()
            await self.versions.look()
            try:
                await self._publisher.publish_attributes(attributes)
            except Stopped:
                raise
            except EtcdError as error:
                log_warn(self._log, "failed to publish local member to cluster through raft", error=error.text)
                # A member that is far behind refuses at once, and can catch up only if this task lets the loop go on.
                await asyncio.sleep(PUBLISH_RETRY_SECONDS)
                continue
            log_info(
                self._log,
                "published local member to cluster through raft",
                local_member_id=format_id(self._member_id),
                local_member_attributes=f"{{Name:{name} ClientURLs:[{' '.join(client_urls)}]}}",
                request_path=attributes_path(self._member_id),
                cluster_id=format_id(self._membership.cluster_id),
            )
            return
