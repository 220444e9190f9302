"""Joining a cluster: requests to the other members before the first start with --initial-cluster-state=existing.

The member gets the ids and the members from the cluster, and checks its version. Its log is empty.

Upstream: server/etcdserver/cluster_util.go, membership.ValidateClusterAndAssignIDs.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from etcdkit.base.behavior import AUTO
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.bootstrap.version_check import Ask, choose_version
from etcdkit.state.members import Member
from etcdkit.transport.http1.fetch import fetch

MEMBERS_PATH: Final = "/members"
CLUSTER_ID_HEADER: Final = "x-etcd-cluster-id"
# As upstream: enough for a connection and an election in between.
JOIN_SECONDS_MAX: Final = 10.0


class JoinRefused(Exception):
    """No member answered, or the cluster does not fit --initial-cluster or our version. `str()` is etcd's text."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ExistingCluster:
    """The ids and members that a joining member gets from an existing cluster."""

    member_id: int
    cluster_id: int
    members: tuple[Member, ...]  # as described by --initial-cluster, with the cluster's ids; sorted by id
    remotes: tuple[Member, ...]  # the same members, as the cluster knows them; sorted by id
    version: str = ""  # with which this member joins, like 3.6.0


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteCluster:
    cluster_id: int
    members: tuple[Member, ...]  # Invariant: sorted by id, not empty.

    def __str__(self) -> str:
        """Return the text that Go prints."""
        members = " ".join(f"&{member.go_text()}" for member in self.members)
        return f"{{ClusterID:{format_id(self.cluster_id)} Members:[{members}] RemovedMemberIDs:[]}}"


async def join(
    members: Sequence[Member], name: str, log: logging.Logger, ask: Ask = fetch, *, behave_as: str = AUTO
) -> ExistingCluster:
    """Return the ids for the member `name` of the cluster that `members` describe. Raise JoinRefused."""
    own = next(member for member in members if member.name == name)
    try:
        cluster = await _ask_for_cluster(_urls_of_others(members, own.id), log, ask)
    except JoinRefused as error:
        raise JoinRefused(f"cannot fetch cluster info from peer urls: {error}") from None
    try:
        known = await _match_members(members, cluster.members)
    except JoinRefused as error:
        raise JoinRefused(f"error validating peerURLs {cluster}: {error}") from None
    member_id = next(member.id for member in known if member.name == name)
    behavior = await choose_version(known, member_id, behave_as, log, ask)
    if behavior is None:
        raise JoinRefused("incompatible with current running cluster")
    return ExistingCluster(
        member_id=member_id,
        cluster_id=cluster.cluster_id,
        members=known,
        remotes=cluster.members,
        version=behavior.cluster_version,
    )


def _urls_of_others(members: Iterable[Member], member_id: int) -> list[str]:
    return sorted(url for member in members if member.id != member_id for url in member.peer_urls)


async def _ask_for_cluster(urls: list[str], log: logging.Logger, ask: Ask) -> RemoteCluster:
    """Return the cluster that the first answering URL describes. Raise JoinRefused."""
    for url in urls:
        address = url + MEMBERS_PATH
        try:
            answer = await ask(address, timeout_seconds=JOIN_SECONDS_MAX)
            # Like upstream, ignore the status: a response that cannot be parsed counts as a failure.
            members = read_members(answer.body)
        except OSError as error:
            _warn(log, "failed to get cluster response", address, error)
            continue
        except (ValueError, KeyError, TypeError) as error:
            _warn(log, "failed to unmarshal cluster response", address, error)
            continue
        text = answer.headers.get(CLUSTER_ID_HEADER, "")
        try:
            cluster_id = int(text, 16)
        except ValueError as error:
            _warn(log, "failed to parse cluster ID", address, error)
            continue
        if not members:
            raise JoinRefused("failed to get raft cluster member(s) from the given URLs")
        return RemoteCluster(cluster_id=cluster_id, members=members)
    raise JoinRefused("could not retrieve cluster information from the given URLs")


def _warn(log: logging.Logger, text: str, address: str, error: Exception) -> None:
    log_warn(log, text, address=address, error=str(error) or type(error).__name__)


def read_members(body: bytes) -> tuple[Member, ...]:
    records = json.loads(body)
    if not isinstance(records, list):
        raise ValueError("members are no list")
    members = {member.id: member for member in (Member.from_json(json.dumps(record)) for record in records)}
    return tuple(members[member_id] for member_id in sorted(members))


async def _match_members(described: Sequence[Member], existing: Sequence[Member]) -> tuple[Member, ...]:
    """Return the described members with the ids of the existing ones. Raise JoinRefused."""
    if len(described) != len(existing):
        raise JoinRefused("member count is unequal")
    ids: dict[str, int] = {}
    for member in existing:
        difference = ""
        for candidate in described:
            difference = await wait_difference(member.peer_urls, candidate.peer_urls)
            if not difference:
                ids[candidate.name] = member.id
                break
        if difference:
            raise JoinRefused(
                f"PeerURLs: no match found for existing member ({format_id(member.id)}, "
                f"[{' '.join(member.peer_urls)}]), last resolver error ({difference})"
            )
    if len(ids) != len(described):
        # Upstream would continue with two members that have the same id.
        raise JoinRefused("member count is unequal")
    return tuple(sorted((replace(member, id=ids[member.name]) for member in described), key=lambda member: member.id))
