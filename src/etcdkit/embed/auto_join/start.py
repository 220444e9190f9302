"""--auto-join as a part of the start: gives its steps the files, ports and client of the host."""

import asyncio
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.base.password_file import read_password
from etcdkit.embed.auto_join.former_cluster import describe_members
from etcdkit.embed.auto_join.newcomer import DiskChanged, Newcomer
from etcdkit.embed.auto_join.promotion import wait_promoted
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_members, parse_initial_cluster
from etcdkit.embed.start.facts import read_listed
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.tickets import TicketStore
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.server import Server

# How often a member compares the cluster's members with its list.
LIST_CHECK_SECONDS: Final = 1.0


async def find_identity(host: StartHost[object], config: Config, store: TicketStore) -> Identity:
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
    client = host.make_client()
    newcomer = Newcomer(identity, config, store=store, ask=host.ask, client=client, rng=host.rng, log=host.log)
    try:
        async with host.answering(newcomer.describe, newcomer.note_call):
            return await newcomer.decide(host.waiter)
    except DiskChanged:
        raise StartError(
            f"--auto-join: {config.member_path} has changed while the member waited, as when a volume is mounted late; "
            "start the member again"
        ) from None


async def become_voter(server: Server, host: StartHost[object]) -> None:
    """Return when the member is a voter. Raise the error that ended it, if it ends before that."""
    config = host.config
    if config.auto_join_user:
        try:
            read_password(config.auto_join_password_file)
        except OSError as error:  # said now, and not only on the day on which the disk is lost
            log_warn(server.log, "auto-join: cannot read the password file", error=str(error))
    promoting = server.tasks.start(wait_promoted(server, host.make_client(), server.log))
    await asyncio.wait({promoting, server.fatal}, return_when=asyncio.FIRST_COMPLETED)  # type: ignore[type-var]
    if server.fatal.done():
        raise server.fatal.result()


async def warn_of_unlisted(server: Server, config: Config) -> None:
    """Warn whenever the cluster gets members that --initial-cluster lacks: a founding would not ask them."""
    listed = read_listed(config)
    urls, warned = {url for urls in listed.values() for url in urls}, ""
    while True:
        named = [member for member in server.membership.get_members() if member.name not in ("", *listed)]
        unlisted = describe_members([member for member in named if urls.isdisjoint(member.peer_urls)])
        if unlisted not in ("", warned):
            text = "--initial-cluster lacks members; add them, or a lost disk can lead to a second cluster"
            log_warn(server.log, text, unlisted=unlisted)
        warned = unlisted
        await asyncio.sleep(LIST_CHECK_SECONDS)
