"""Downgrade monitor: the leader cancels a downgrade once all members have the target version.

Every `--downgrade-check-time` the leader asks the others for their version. A leader of 3.5 asks for the cluster
version that they know instead.

Upstream: EtcdServer.monitorDowngrade.
"""

import asyncio
import logging

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.server.consensus.raft_status import RaftStatus
from etcdkit.server.membership.cluster_version import AskVersions
from etcdkit.server.membership.downgrade import Downgrades
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.members import ClusterMembership
from etcdkit.state.members.versions import parse_version


class DowngradeMonitor:
    """Ends a complete downgrade, on the leader."""

    def __init__(
        self,
        downgrades: Downgrades,
        *,
        raft: RaftStatus,
        membership: ClusterMembership,
        ask_versions: AskVersions,
        member_id: int,
        check_seconds: float,
        log: logging.Logger,
    ) -> None:
        self._downgrades = downgrades
        self._raft = raft
        self._membership = membership
        self._ask = ask_versions
        self._member_id = member_id
        self._check_seconds = check_seconds
        self._log = log

    async def run(self) -> None:
        """Check at this interval until cancelled; an interval of 0 means never."""
        while self._check_seconds > 0:
            await asyncio.sleep(self._check_seconds)
            await self.look()

    async def look(self) -> None:
        """Cancel the downgrade if it is complete."""
        target = self._membership.downgrade_target
        if not target or not self._raft.is_leader or not await self._have_all_come_down(target):
            return
        log_info(self._log, "the cluster has been downgraded", cluster_version=target)
        try:
            await self._downgrades.cancel(recheck=always_permitted)
        except EtcdError as error:
            log_warn(self._log, "failed to cancel downgrade", error=error.text)

    async def _have_all_come_down(self, target: str) -> bool:
        others = [member for member in self._membership.get_members() if member.id != self._member_id]
        answers = dict(await self._ask(others)) if others else {}
        versions = {member.id: answers.get(member.id) for member in others}
        behavior = self._membership.behavior
        versions[self._member_id] = behavior.version if behavior.lowers_version_first else self._membership.version
        return all(self._is_at(target, member_id, version) for member_id, version in sorted(versions.items()))

    def _is_at(self, target: str, member_id: int, version: str | None) -> bool:
        if version is None:
            return False
        about = {"remote_member_id": format_id(member_id)}
        try:
            is_there = parse_version(version) == parse_version(target)
        except ValueError as error:
            log_warn(self._log, "failed to parse server version of remote member", **about, error=str(error))
            return False
        if not is_there:
            log_warn(
                self._log,
                "remotes server has mismatching etcd version",
                **about,
                current_server_version=version,
                target_version=target,
            )
        return is_there
