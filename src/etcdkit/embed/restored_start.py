"""The first start after a restore without --initial-cluster. Many guides restore so on each host of a cluster.

    the flags name several members    wait until each has planned the same cluster ID, then take them as the members
    they name only this member        start alone, unless a former peer has been restored to be alone, too

The wait is for all members, not for a quorum. kubeadm gives each host another list, and the first host's has only
itself. That host serves alone, so the others must not form a cluster beside it. After a kubeadm upgrade, each list has
only its own host. Then at most one may serve, and a refusal is final, because that one may be down at the next start.

A member answers its peers before it asks them, and its port stays bound. So of two that start together, at least one
sees the other. A peer that is off cannot be seen.
"""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import replace
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from etcdkit.api.ops.app import ANY_METHOD, application
from etcdkit.api.ops.responses import error_response
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info
from etcdkit.embed.auto_join.steps import MustWait, repeat
from etcdkit.embed.auto_join.survey import NO_DATA_TEXT
from etcdkit.embed.discovery.dns import find_cluster_in_dns
from etcdkit.embed.discovery.founders import RESTORED_TEXT
from etcdkit.embed.sd_notify import extending_start
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_members, pairs_text
from etcdkit.server.bootstrap.former_members import load_former_members
from etcdkit.server.bootstrap.join_cluster import CLUSTER_ID_HEADER, MEMBERS_PATH, read_members
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.server.bootstrap.placeholder import (
    has_placeholder,
    maybe_set_peer_urls,
    plan_replacement,
    replace_placeholder,
)
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.datadir.facts import Facts
from etcdkit.state.members import Member
from etcdkit.transport.http1.fetch import HttpAnswer, fetch

DIAL_SECONDS_MAX: Final = 2.0
ANSWER_SECONDS_MAX: Final = 5.0
PAUSE_SECONDS_MAX: Final = 0.5
ALONE_TEXT: Final = "this member was restored, and is about to start alone"
ADVICE: Final = (
    "Restore the same snapshot on every member, and start all with the same --initial-cluster and token. To begin "
    "without one of them, restore again with these flags. To start this member alone, add --force-new-cluster once"
)


async def complete_restore(context: RepairContext, facts: Facts) -> bool:
    """Return whether the files have changed. Raise StartError or StorageError."""
    config = context.config
    if not has_placeholder(facts):
        return False
    if config.force_new_cluster:
        return _take_peer_urls(context, facts)
    listed = await find_cluster_in_dns(config, context.log) if config.discovery_srv else context.listed
    if len(listed) <= 1 or (config.auto_join and config.name not in listed):
        await _check_only_copy(context, facts)
        return _take_peer_urls(context, facts)
    check_members(
        config, listed, await wait_difference(config.initial_advertise_peer_urls, listed.get(config.name, ()))
    )
    with extending_start():
        new_cluster = plan_replacement(facts, plan_new_cluster(listed, config.name, config.cluster_token))
        await _wait_for_all(context, new_cluster)
        replace_placeholder(facts, new_cluster)
    log_info(
        context.log,
        "took the members of the restored cluster from the flags",
        cluster_id=format_id(new_cluster.cluster_id),
        initial_cluster=pairs_text(listed),
    )
    return True


def _take_peer_urls(context: RepairContext, facts: Facts) -> bool:
    with extending_start():
        return maybe_set_peer_urls(facts, tuple(sorted(context.config.initial_advertise_peer_urls)))


async def _wait_for_all(context: RepairContext, new_cluster: NewCluster) -> None:
    own_id = format_id(new_cluster.cluster_id)
    awaited = {member.name: member for member in new_cluster.members if member.id != new_cluster.member_id}

    async def ask(peer: Member) -> str:
        """Return why the peer is still awaited."""
        reason = f"no answer from {peer.name}"
        for url in peer.peer_urls:
            with suppress(MustWait):
                answer = await _ask(context, url)
                if answer is None:
                    continue
                their_id = answer.headers.get(CLUSTER_ID_HEADER)
                if their_id == own_id:
                    del awaited[peer.name]
                    return ""
                if answer.body.strip() == NO_DATA_TEXT.encode():
                    reason = f"{peer.name} has no data"
                elif their_id:
                    reason = f"{peer.name} has other data or flags: its cluster ID is {their_id}, and ours {own_id}"
        return reason

    async def attempt() -> None:
        reasons = await asyncio.gather(*map(ask, list(awaited.values())))
        if awaited:
            raise MustWait("; ".join(filter(None, reasons)))

    async with _answering(context, RESTORED_TEXT, new_cluster.cluster_id):
        await repeat(attempt, context.log, RESTORED_TEXT, pause_seconds_max=PAUSE_SECONDS_MAX, advice=ADVICE)


async def _check_only_copy(context: RepairContext, facts: Facts) -> None:
    former, own_urls = load_former_members(facts.data_dir), set(context.config.initial_advertise_peer_urls)
    others = [urls for urls in former.peer_urls if own_urls.isdisjoint(urls)]
    if len(others) == len(former.peer_urls):  # a copy on another host, as for a look at the data
        return

    async def find_copy(url: str) -> str:
        answer = await _ask(context, url)
        if answer is None:
            return ""
        with suppress(ValueError, KeyError, TypeError):
            if _is_second_copy(answer, facts, own_urls):
                return url
        return url if answer.body.strip() == ALONE_TEXT.encode() else ""

    async def attempt() -> str:
        return max(await asyncio.gather(*(find_copy(url) for urls in others for url in urls)), default="")

    if not former.second_copy_url:
        async with _answering(context, ALONE_TEXT, facts.log.cluster_id):
            found = await repeat(
                attempt, context.log, RESTORED_TEXT, pause_seconds_max=PAUSE_SECONDS_MAX, advice=ADVICE
            )
        if not found:
            return
        former = replace(former, second_copy_url=found)
        former.save(facts.data_dir)
    raise StartError(
        f"this member and its former peer {former.second_copy_url} were both restored as single members, "
        f"which would make two clusters. {ADVICE}"
    )


def _is_second_copy(answer: HttpAnswer, facts: Facts, own_urls: set[str]) -> bool:
    members = read_members(answer.body)
    if int(answer.headers[CLUSTER_ID_HEADER], 16) == facts.log.cluster_id:
        return True
    # The cluster that this restore replaces may have grown from such a restore, too. This host has served in it.
    if any(member.client_urls and not own_urls.isdisjoint(member.peer_urls) for member in members):
        return False
    return any(member.id == facts.log.member_id for member in members)


async def _ask(context: RepairContext, url: str) -> HttpAnswer | None:
    """Return None if no member is there. Raise MustWait if one is silent, as while it imports its database."""
    with suppress(OSError):
        async with asyncio.timeout(ANSWER_SECONDS_MAX) as timeout:
            tls = context.tls.client_of_peers
            return await fetch(url + MEMBERS_PATH, timeout_seconds=None, dial_seconds=DIAL_SECONDS_MAX, tls=tls)
    if timeout.expired():
        raise MustWait(f"the former peer {url} does not answer, and may have been restored, too. Stop it if it hangs")
    return None


def _answering(context: RepairContext, text: str, cluster_id: int) -> AbstractAsyncContextManager[None]:
    async def respond(request: Request) -> Response:
        return error_response(text, 503, {CLUSTER_ID_HEADER: format_id(cluster_id)})

    routes = [Route("/{path:path}", respond, methods=ANY_METHOD)]
    return context.listeners.answering_peers(application(routes), context.tls)
