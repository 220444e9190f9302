"""Cluster version monitor: the leader sets the cluster version to that of the oldest member.

    new leader, then every 4 s:  /version of all members -> the oldest -> proposed if that is an upgrade

While all members have this version, and the cluster has it, too, no member is asked.

If a member does not answer, the version does not change; but a cluster without a version gets the lowest possible one,
so that members can join it. The version never goes down, except to the target of a downgrade. A leader of 3.5
waits with that until a member has the target version; a later one does it at once, so that older members can start.

Upstream: server/etcdserver/server.go (monitorVersions), cluster_util.go (decideClusterVersion).
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, Protocol

from etcdkit.base.errors import EtcdError, Stopped
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.server.consensus.raft_status import RaftStatus
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.members.versions import CLUSTER_VERSION_MIN, MinorVersion, is_valid_change, parse_version

# Upstream's monitorVersionInterval.
MONITOR_SECONDS: Final = 4.0

# Gets the `etcdserver` version of other members from /version; None for a member that does not answer.
type AskVersions = Callable[[Sequence[Member]], Awaitable[Mapping[int, str | None]]]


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
        stream_version: Callable[[int], str | None] = lambda member_id: None,
    ) -> None:
        """`stream_version` returns the version that a member named when its stream was opened."""
        self._stream_version = stream_version
        self._raft = raft
        self._membership = membership
        self._publisher = publisher
        self._member_id = member_id
        self._log = log
        self._wake = asyncio.Event()
        self._ask_versions = ask_versions

    async def run(self, on_look: Callable[[], None] = lambda: None) -> None:
        """Check the version regularly until cancelled. `on_look` is called each time, also on a follower."""
        while True:
            try:
                async with asyncio.timeout(MONITOR_SECONDS):
                    await self._wake.wait()
            except TimeoutError:
                pass
            self._wake.clear()
            on_look()
            await self.look()

    def wake(self) -> None:
        """Check at once: this member has become the leader."""
        self._wake.set()

    async def look(self) -> None:
        """Check now, if this member leads. Return after a new version was applied, or its proposal has failed."""
        if not self._raft.is_leader or self._is_settled():
            return
        behavior = self._membership.behavior
        decided = decide_version(await self._ask_everybody(), behavior.version, self._log)
        current, target = self._membership.version, self._membership.downgrade_target
        if target and current and decided is not None and behavior.lowers_version_first:
            if decided.minor > parse_version(target).minor + 1:
                text = "Cannot downgrade from minimal-server-version to downgrade-target"
                log_warn(self._log, text, downgrade_target=target, minimal_server_version=decided.full)
                return
            decided = parse_version(target)
        if not current:
            await self._set_version(CLUSTER_VERSION_MIN if decided is None else decided.full)
        elif decided is not None and is_valid_change(
            current=parse_version(current), decided=decided, downgrade_target=target
        ):
            await self._set_version(decided.full)

    def _is_settled(self) -> bool:
        """Return whether no answer could change the version or cause a warning. To ask costs a TLS handshake each."""
        membership = self._membership
        if membership.downgrade_target or membership.version != membership.behavior.cluster_version:
            return False
        others = [member.id for member in membership.get_members() if member.id != self._member_id]
        return all(self._stream_version(member_id) == membership.behavior.version for member_id in others)

    async def _ask_everybody(self) -> dict[int, str | None]:
        others = [member for member in self._membership.get_members() if member.id != self._member_id]
        answers = dict(await self._ask_versions(others)) if others else {}
        versions: dict[int, str | None] = {member.id: answers.get(member.id) for member in others}
        versions[self._member_id] = self._membership.behavior.version
        return versions

    async def _set_version(self, version: str) -> None:
        shown = str(parse_version(version))
        api = "v2" if self._membership.behavior.publishes_by_v2 else "v3"
        if self._membership.version:
            before = str(parse_version(self._membership.version))
            log_info(self._log, f"updating cluster version using {api} API", **{"from": before, "to": shown})
        else:
            log_info(self._log, f"setting up initial cluster version using {api} API", cluster_version=shown)
        try:
            await self._publisher.publish_version(version)
        except Stopped as error:
            log_warn(self._log, "aborting cluster version update; server is stopped", error=error.text)
        except EtcdError as error:
            log_warn(self._log, "failed to update cluster version", error=error.text)
        else:
            log_info(self._log, "cluster version is updated", cluster_version=shown)


def decide_version(versions: Mapping[int, str | None], local: str, log: logging.Logger) -> MinorVersion | None:
    """Return the oldest of the members' versions; None if one of them is unknown."""
    own = parse_version(local)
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
            log_warn(log, "leader found higher-versioned member", local_member_version=local, **about)
        decided = version if decided is None else min(decided, version)
    return decided
