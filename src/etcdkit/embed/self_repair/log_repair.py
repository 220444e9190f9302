"""What a member with a corrupt WAL, or with lost log entries, does before it starts."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.embed.auto_join.start import find_place
from etcdkit.embed.auto_join.steps import repeat
from etcdkit.embed.auto_join.tickets import TicketFile, Tickets
from etcdkit.embed.sd_notify import extending_start
from etcdkit.embed.self_repair import files
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.lost_log import build_waiting_app, check_others_are_current
from etcdkit.embed.self_repair.place import Place
from etcdkit.embed.self_repair.survey import Status, find_others
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.facts import Facts
from etcdkit.transport.http1.server import HttpServer

# With fewer, the others are no quorum that could remove the old ID.
OTHERS_MIN: Final = 2


def drop_unneeded_segments(context: RepairContext, facts: Facts, cause: str) -> bool:
    """Return whether that has made the WAL intact."""
    with facts.data_dir.lock():
        segments = files.find_unneeded_segments(facts)
        if not segments or not context.may_repair():
            return False
        context.record.count_repair(time.time())
        files.set_segments_aside(segments)
    names = [path.name for path in segments]
    log_warn(context.log, "self-repair: set aside WAL segments that are not needed", segments=names, error=cause)
    return True


@dataclass
class _UnsavedTickets:
    """Implements `TicketStore`. The directory is the old member's until its ID is removed."""

    tickets: Tickets

    def load(self) -> Tickets:
        return self.tickets

    def save(self, tickets: Tickets) -> None:
        self.tickets = tickets


async def take_new_id(context: RepairContext, facts: Facts, cause: str) -> Identity | None:
    """Replace the member as --auto-join replaces an empty one. Return None if that is not allowed."""
    config, file = context.config, TicketFile(facts.data_dir.member)
    if not config.auto_join or len(context.listed.keys() - {config.name}) < OTHERS_MIN:
        return None
    if file.load_intact().former_cluster or not context.may_repair():
        return None
    log_warn(context.log, "self-repair: taking a new member ID", error=cause)
    unsaved = _UnsavedTickets(Tickets())
    with extending_start(), facts.data_dir.lock():
        # It never bootstraps a cluster: a bug can make the WALs of all members look corrupt.
        joining = replace(config, initial_cluster_state="existing")
        identity = await find_place(joining, context.log, context.tls, context.listeners, unsaved)
        check_unchanged(facts, with_log=True)
        context.record.count_repair(time.time(), is_replaced=True)
        move_replaced_member(context)
    file.save(unsaved.tickets)
    return identity


def move_replaced_member(context: RepairContext) -> None:
    aside = files.set_member_aside(context.data_dir)
    context.record.update(is_replaced=False, lost_id=0)
    log_warn(context.log, "self-repair: moved the files of the old member ID aside", path=str(aside))


@asynccontextmanager
async def answering_peers(context: RepairContext, status: Status | None) -> AsyncIterator[None]:
    """A silent peer port would make each member that starts at the same time wait for its timeouts."""
    http = HttpServer(build_waiting_app(status), loop=asyncio.get_running_loop())
    try:
        async with context.listeners.serving_peers_early(http, context.tls):
            yield
    finally:
        http.abort()


async def wait_for_voters(context: RepairContext, place: Place) -> None:
    """Return when the member may go on under its old ID: see lost_log.py."""
    log, ask, advice = context.log, context.tls.fetch, context.advise_replacement(place.member_id)

    async def check() -> None:
        await check_others_are_current(place, await find_others(place, context.listed_urls, ask), ask)

    status = Status(cluster_id=place.cluster_id, member_id=place.member_id, last_index=place.last_index)
    with extending_start():
        async with answering_peers(context, status):
            await repeat(check, log, "this member has lost log entries, and waits for all voters", advice=advice)
    log_warn(log, "this member has lost log entries, and goes on under its old ID, which is a risk", advice=advice)
