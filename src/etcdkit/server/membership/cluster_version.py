"""Cluster version monitor: the leader sets the cluster version to that of the oldest member.

    new leader, then every 4 s:  /version of all members -> the oldest -> PUT /0/version if that is an upgrade

If a member does not answer, the version does not change; but a cluster without a version gets the lowest possible one,
so that members can join it. The version never goes down, except to the target of a downgrade.

Upstream: server/etcdserver/server.go (monitorVersions), cluster_util.go (decideClusterVersion).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, Protocol

from etcdkit.base.errors import EtcdError, Stopped
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.version import VERSION
from etcdkit.server.consensus.raft_status import RaftStatus
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.members.versions import CLUSTER_VERSION_MIN, MinorVersion, is_valid_change, parse_version

# Upstream's monitorVersionInterval.
MONITOR_SECONDS: Final = 4.0

# Gets the `etcdserver` version of other members from /version; None for a member that does not answer.
AskVersions = Callable[[Sequence[Member]], Awaitable[Mapping[int, str | None]]]


class Publisher(Protocol):
    """Proposes the cluster version. Raise EtcdError."""

    def publish_version(self, version: str) -> Awaitable[object]: ...


class VersionMonitor:
    """Sets the cluster version, on the leader."""

    def __init__(
        self,
        *,
        raft: RaftStatus,
        membership: ClusterMembership,
        publisher: Publisher,
        ask_versions: AskVersions,
        member_id: int,
        log: logging.Logger,
    ) -> None:
        self._raft = raft
        self._membership = membership
        self._publisher = publisher
        self._member_id = member_id
        self._log = log
        self._wake = asyncio.Event()
        self._ask_versions = ask_versions

    async def run(self) -> None:
        """Check the version regularly until cancelled."""
        while True:
            try:
                async with asyncio.timeout(MONITOR_SECONDS):
                    await self._wake.wait()
            except TimeoutError:
                pass
            self._wake.clear()
            await self.look()

    def wake(self) -> None:
        """Check at once: this member has become the leader."""
        self._wake.set()

    async def look(self) -> None:
        """Check now, if this member leads. Return after a new version was applied, or its proposal has failed."""
        if not self._raft.is_leader:
            return
        decided = decide_version(await self._ask_everybody(), self._log)
        current = self._membership.version
        if not current:
            await self._set_version(CLUSTER_VERSION_MIN if decided is None else decided.full)
        elif decided is not None and is_valid_change(
            current=parse_version(current), decided=decided, downgrade_target=self._membership.downgrade_target
        ):
            await self._set_version(decided.full)

    async def _ask_everybody(self) -> dict[int, str | None]:
        others = [member for member in self._membership.get_members() if member.id != self._member_id]
        answers = dict(await self._ask_versions(others)) if others else {}
        versions: dict[int, str | None] = {member.id: answers.get(member.id) for member in others}
        versions[self._member_id] = VERSION
        return versions

    async def _set_version(self, version: str) -> None:
        shown = str(parse_version(version))
        if self._membership.version:
            before = str(parse_version(self._membership.version))
            log_info(self._log, "updating cluster version using v2 API", **{"from": before, "to": shown})
        else:
            log_info(self._log, "setting up initial cluster version using v2 API", cluster_version=shown)
        try:
            await self._publisher.publish_version(version)
        except Stopped as error:
            log_warn(self._log, "aborting cluster version update; server is stopped", error=error.text)
        except EtcdError as error:
            log_warn(self._log, "failed to update cluster version", error=error.text)
        else:
            log_info(self._log, "cluster version is updated", cluster_version=shown)


def decide_version(versions: Mapping[int, str | None], log: logging.Logger) -> MinorVersion | None:
    """Return the oldest of the members' versions; None if one of them is unknown."""
    own = parse_version(VERSION)
    decided: MinorVersion | None = None
    for member_id, text in sorted(versions.items()):
        if text is None:
            return None
        about = {"remote_member_id": format_id(member_id), "remote_member_version": text}
        try:
            version = parse_version(text)
        except ValueError as error:
            log_warn(log, "failed to parse server version of remote member", **about, error=str(error))
            return None
        if version > own:
            log_warn(log, "leader found higher-versioned member", local_member_version=VERSION, **about)
        decided = version if decided is None else min(decided, version)
    return decided
