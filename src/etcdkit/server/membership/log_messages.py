"""Logs membership changes, with etcd's messages. Upstream: membership.RaftCluster."""

import logging

from etcdkit.base.behavior import Behavior
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_error, log_info, log_warn
from etcdkit.base.loop.isolation import isolated
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.state.members import MembershipChange
from etcdkit.state.members.change import ADDED, PROMOTED, REMOVED, UPDATED
from etcdkit.state.members.versions import parse_version


@isolated("the log line about a change of members")
def log_change(
    log: logging.Logger, result: MembershipChange, *, cluster_id: int, member_id: int, is_new: bool = True
) -> None:
    """Log the result of a change; `is_new` is false if the backend already contained it."""
    if result.error is not None:
        log_error(log, "Validation on configuration change failed", shouldApplyV3=is_new, error=result.error.text)
        return
    member = result.member
    assert member is not None
    ids = {"cluster_id": format_id(cluster_id), "local_member_id": format_id(member_id)}
    about, urls = format_id(result.member_id), list(member.peer_urls)
    if result.kind == ADDED:
        log_info(
            log,
            "added member",
            **ids,
            added_peer_id=about,
            added_peer_peer_urls=urls,
            added_peer_is_learner=member.is_learner,
        )
    elif result.kind == PROMOTED:
        log_info(log, "promote member", **ids, promoted_member_id=about)
    elif result.kind == REMOVED:
        log_info(
            log,
            "removed member",
            **ids,
            removed_remote_peer_id=about,
            removed_remote_peer_urls=urls,
            removed_remote_peer_is_learner=member.is_learner,
        )
    elif result.kind == UPDATED:
        log_info(log, "updated member", **ids, updated_remote_peer_id=about, updated_remote_peer_urls=urls)


@isolated("the log line about the cluster version")
def log_version(log: logging.Logger, previous: str, version: str, *, cluster_id: int, member_id: int) -> None:
    """Log that the cluster agreed on a version."""
    ids = {"cluster_id": format_id(cluster_id), "local_member_id": format_id(member_id)}
    now = str(parse_version(version))
    if previous:
        log_info(log, "updated cluster version", **ids, **{"from": str(parse_version(previous)), "to": now})
    else:
        log_info(log, "set initial cluster version", **ids, cluster_version=now)


def log_downgrade(log: logging.Logger, target_version: str, behavior: Behavior) -> None:
    """Log that this member may be replaced by one of `target_version`."""
    log_info(log, "The server is ready to downgrade", target_version=target_version, server_version=behavior.version)


def warn_of_downgrade(log: logging.Logger, target_version: str, behavior: Behavior) -> None:
    """Log, at the start of a member, that a downgrade is still enabled."""
    text = "a downgrade is enabled; `etcdctl downgrade cancel` ends it"
    log_warn(log, text, target_version=target_version, server_version=behavior.version)


def log_local_member(log: logging.Logger, recovered: Recovered) -> None:
    ids = {"cluster_id": format_id(recovered.cluster_id), "local_member_id": format_id(recovered.member_id)}
    if recovered.is_new:
        log_info(log, "starting local member", **ids)
    elif recovered.is_forced:
        if recovered.discarded_count:
            count = recovered.discarded_count
            log_info(log, "discarding uncommitted WAL entries", number_of_discarded_entries=count)
        log_info(log, "forcing restart member", commit_index=recovered.hard_state.commit, **ids)
    else:
        log_info(log, "restarting local member", commit_index=recovered.hard_state.commit, **ids)
