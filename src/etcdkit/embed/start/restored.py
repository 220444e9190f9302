"""The first start after a restore: find the members, agree with them (agreement_rules.py), and rewrite the files.

    the restore had --initial-cluster    a quorum of these members agrees
    the flags name several members       wait until each has planned the same cluster, then take them as the members
    they name only this member           start alone, unless a former peer has been restored to be alone, too
    --force-new-cluster                  start alone

Many guides restore without --initial-cluster on each host. The wait is then for all members, not for a quorum. kubeadm
gives each host another list, and the first host's has only itself. That host serves alone, so the others must not form
a cluster beside it. After a kubeadm upgrade, each list has only its own host. Then at most one may serve, and a refusal
is final, because that one may be down at the next start. A `db` without its log takes the flags' members, too.

A member that starts alone keeps the placeholder's member ID, by which a second copy knows it. It answers its peers
before it asks them, and its port stays bound. So of two that start together, at least one sees the other. A peer that
is off cannot be seen.
"""

import asyncio
from dataclasses import replace
from functools import partial
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info
from etcdkit.embed.discovery.dns import find_cluster_in_dns
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_members, pairs_text
from etcdkit.embed.start import restore_rules as rules
from etcdkit.embed.start.agreement import Agreement
from etcdkit.embed.start.facts import StartFacts, read_listed
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.peers import ask_peer
from etcdkit.embed.start.states import Notice, PeerAnswer, PeerState
from etcdkit.embed.start.waiter import MustWait
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.datadir.facts import Facts

DIAL_SECONDS_MAX: Final = 2.0
ANSWER_SECONDS_MAX: Final = 5.0
# An agreement takes about four rounds of questions.
PAUSE_SECONDS_MAX: Final = 0.2
WAITING_TEXT: Final = "this member was restored, and waits for its peers"
UNLISTED_TEXT: Final = "this member was restored without --initial-cluster, and waits for its peers"
ADVICE: Final = (
    "Restore the same snapshot on a majority of the members, with the same --initial-cluster, token and bump, and "
    "start them. To start this member alone, add --force-new-cluster once"
)
UNLISTED_ADVICE: Final = (
    "Restore the same snapshot on every member, and start all with the same --initial-cluster and token. To begin "
    "without one of them, restore again with these flags. To start this member alone, add --force-new-cluster once"
)


async def complete_restore(host: StartHost[object], facts: StartFacts) -> None:
    """Raise StartError or StorageError."""
    config, files = host.config, facts.files
    if facts.restored_members and not facts.has_placeholder:
        cluster = _read_cluster(facts)
        if config.force_new_cluster or len(cluster.members) == 1:
            await _complete_alone(host, facts, cluster)
        else:
            await _complete_with_peers(host, facts, cluster, waits_for_all=False)
        return
    if facts.has_placeholder and config.force_new_cluster:
        await _complete_alone(host, facts, _move_placeholder(host, facts))
        return
    listed = await find_cluster_in_dns(config, host.log) if config.discovery_srv else read_listed(config)
    if facts.has_placeholder and (len(listed) <= 1 or (config.auto_join and config.name not in listed)):
        await _check_only_copy(host, files)
        await _complete_alone(host, facts, _move_placeholder(host, facts))
        return
    check_members(
        config, listed, await wait_difference(config.initial_advertise_peer_urls, listed.get(config.name, ()))
    )
    if not files.log.is_intact and files.database.index > len(listed):
        return  # the restore had more members than the flags, which the founder's start refuses
    planned = plan_new_cluster(listed, config.name, config.cluster_token)
    cluster = host.restored.plan_replacement(files, planned, facts.restore)
    if len(listed) == 1:
        await _complete_alone(host, facts, cluster)
        return
    await _complete_with_peers(host, facts, cluster, waits_for_all=True)
    log_info(host.log, "took the members of the restored cluster from the flags", initial_cluster=pairs_text(listed))


def _read_cluster(facts: StartFacts) -> NewCluster:
    """Return the cluster of the log, with the ID that the restore gave it."""
    log = facts.files.log
    outcome = facts.restore.find_outcome(log.cluster_id) if facts.restore else None
    base_id = outcome.base_id if outcome else log.cluster_id
    return NewCluster(member_id=log.member_id, cluster_id=base_id, members=facts.restored_members)


def _move_placeholder(host: StartHost[object], facts: StartFacts) -> NewCluster:
    """Give it the URLs at which later members reach it. Without a name, it stays a placeholder until its election."""
    [member], urls = facts.restored_members, tuple(sorted(host.config.initial_advertise_peer_urls))
    moved = member if member.peer_urls == urls else replace(member, name="", peer_urls=urls)
    return replace(_read_cluster(facts), members=(moved,))


async def _complete_alone(host: StartHost[object], facts: StartFacts, cluster: NewCluster) -> None:
    """The peer port stays closed: it may lack the protection that peers need."""
    own = tuple(member for member in cluster.members if member.id == cluster.member_id)
    agreement = _begin_agreement(host, facts, replace(cluster, members=own), waits_for_all=False)
    await agreement.attempt()
    await _write_files(host, facts, agreement, replace(agreement.cluster, members=cluster.members))


async def _complete_with_peers(
    host: StartHost[object], facts: StartFacts, cluster: NewCluster, *, waits_for_all: bool
) -> None:
    text, advice = (UNLISTED_TEXT, UNLISTED_ADVICE) if waits_for_all else (WAITING_TEXT, ADVICE)
    agreement = _begin_agreement(host, facts, cluster, waits_for_all=waits_for_all)
    async with host.answering(agreement.describe):
        await host.waiter.repeat(agreement.attempt, text, pause_seconds_max=PAUSE_SECONDS_MAX, advice=advice)
        await _write_files(host, facts, agreement, agreement.cluster)


def _begin_agreement(
    host: StartHost[object], facts: StartFacts, cluster: NewCluster, *, waits_for_all: bool
) -> Agreement:
    save = partial(host.restored.save_record, facts.files)
    return Agreement(host, cluster, facts.restore, save=save, waits_for_all=waits_for_all)


async def _write_files(host: StartHost[object], facts: StartFacts, agreement: Agreement, cluster: NewCluster) -> None:
    record = agreement.record
    if record or cluster.members != facts.restored_members:
        await host.restored.rewrite(facts.files, cluster, record)
    if record and record.outcome:
        host.restored.save_record(facts.files, replace(record, is_applied=True))
        cluster_id, revision = format_id(cluster.cluster_id), record.outcome.revision
        log_info(host.log, "completed the restore", cluster_id=cluster_id, revision=revision)


async def _check_only_copy(host: StartHost[object], facts: Facts) -> None:
    former, own_urls = host.restored.load_former_members(facts), set(host.config.initial_advertise_peer_urls)
    others = [urls for urls in former.peer_urls if own_urls.isdisjoint(urls)]
    if len(others) == len(former.peer_urls):  # a copy on another host, as for a look at the data
        return
    log = facts.log
    is_copy = partial(rules.is_second_copy, cluster_id=log.cluster_id, member_id=log.member_id, own_urls=own_urls)

    async def attempt() -> str:
        peers = await asyncio.gather(*(_ask(host, url) for urls in others for url in urls))
        return max((peer.url for peer in peers if is_copy(peer)), default="")

    if not former.second_copy_url:
        async with host.answering(lambda: Notice(PeerState.RESTORED_ALONE, log.cluster_id)):
            found = await host.waiter.repeat(
                attempt, UNLISTED_TEXT, pause_seconds_max=PAUSE_SECONDS_MAX, advice=UNLISTED_ADVICE
            )
        if not found:
            return
        former = replace(former, second_copy_url=found)
        host.restored.save_former_members(facts, former)
    raise StartError(
        f"this member and its former peer {former.second_copy_url} were both restored as single members, "
        f"which would make two clusters. {UNLISTED_ADVICE}"
    )


async def _ask(host: StartHost[object], url: str) -> PeerAnswer:
    """The peer is SILENT if no member is there. Raise MustWait if one hangs, as while it imports its database."""
    try:
        async with asyncio.timeout(ANSWER_SECONDS_MAX):
            return await ask_peer(url, partial(host.ask, dial_seconds=DIAL_SECONDS_MAX), timeout_seconds=None)
    except TimeoutError:
        text = f"the former peer {url} does not answer, and may have been restored, too. Stop it if it hangs"
        raise MustWait(text) from None
