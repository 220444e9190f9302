"""--auto-join in a real member: gives its steps files, ports and a client."""

from __future__ import annotations

import asyncio
import logging
import random
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.base.password_file import read_password
from etcdkit.embed.auto_join.former_cluster import describe_members
from etcdkit.embed.auto_join.grpc_client import GrpcClusterClient
from etcdkit.embed.auto_join.newcomer import DiskChanged, Newcomer
from etcdkit.embed.auto_join.promotion import wait_promoted
from etcdkit.embed.auto_join.tickets import TicketFile, TicketStore
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_members, parse_initial_cluster
from etcdkit.embed.tls import MemberTls
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.server import Server

# How often a member compares the cluster's members with its list.
LIST_CHECK_SECONDS: Final = 1.0


async def find_place(
    config: Config, log: logging.Logger, tls: MemberTls, listeners: Listeners, store: TicketStore | None = None
) -> Identity:
    """Return the identity of a member without a log, once that is safe. Raise StartError or OSError."""
    members = parse_initial_cluster(config.initial_cluster)
    # The cluster knows a member by its URLs in the list, which may have names for the advertised addresses.
    own_urls = members.get(config.name, config.initial_advertise_peer_urls)
    check_members(config, members, await wait_difference(config.initial_advertise_peer_urls, own_urls))
    identity = Identity(
        name=config.name,
        initial_advertise_peer_urls=own_urls,
        initial_cluster_token=config.cluster_token,
        initial_cluster=members,
        is_new_cluster=config.initial_cluster_state == "new",
    )
    newcomer = Newcomer(
        identity,
        config,
        store=store or TicketFile(config.member_path),
        ask=tls.fetch,
        client=GrpcClusterClient(config, tls.client_settings, log),
        rng=random.SystemRandom(),
        log=log,
    )
    try:
        async with listeners.answering_peers(newcomer.application, tls):
            return await newcomer.decide()
    except DiskChanged:
        raise StartError(
            f"--auto-join: {config.member_path} has changed while the member waited, as when a volume is mounted late; "
            "start the member again"
        ) from None


async def become_voter(server: Server, config: Config, tls: MemberTls) -> None:
    """Return when the member is a voter. Raise the error that ended it, if it ends before that."""
    if config.auto_join_user:
        try:
            read_password(config.auto_join_password_file)
        except OSError as error:  # said now, and not only on the day on which the disk is lost
            log_warn(server.log, "auto-join: cannot read the password file", error=str(error))
    client = GrpcClusterClient(config, tls.client_settings, server.log)
    promoting = server.tasks.start(wait_promoted(server, client, server.log))
    await asyncio.wait({promoting, server.fatal}, return_when=asyncio.FIRST_COMPLETED)  # type: ignore[type-var]
    if server.fatal.done():
        raise server.fatal.result()


async def warn_of_unlisted(server: Server, config: Config) -> None:
    """Warn whenever the cluster gets members that --initial-cluster lacks: a founding would not ask them."""
    try:
        listed = parse_initial_cluster(config.initial_cluster)
    except StartError:  # a restart does not need the flag
        listed = {}
    urls, warned = {url for urls in listed.values() for url in urls}, ""
    while True:
        named = [member for member in server.membership.get_members() if member.name not in ("", *listed)]
        unlisted = describe_members([member for member in named if urls.isdisjoint(member.peer_urls)])
        if unlisted not in ("", warned):
            text = "--initial-cluster lacks members; add them, or a lost disk can lead to a second cluster"
            log_warn(server.log, text, unlisted=unlisted)
        warned = unlisted
        await asyncio.sleep(LIST_CHECK_SECONDS)
