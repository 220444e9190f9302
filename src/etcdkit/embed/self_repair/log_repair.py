"""What a member with a corrupt WAL, or with lost log entries, does before it starts."""

import time
from dataclasses import asdict, dataclass, replace

from etcdkit.base.log import log_warn
from etcdkit.embed.auto_join.start import find_identity
from etcdkit.embed.sd_notify import extending_start
from etcdkit.embed.self_repair import files
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.losses import advise_replacement
from etcdkit.embed.self_repair.survey import STATUS_PATH, RepairSurvey
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.embed.start.tickets import Tickets
from etcdkit.embed.start.waiter import MustWait
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.peers import Status
from etcdkit.server.datadir.repairs import Repair


def drop_segments(context: RepairContext, facts: Facts, repair: Repair) -> None:
    with facts.data_dir.lock():
        check_unchanged(facts, with_log=True)
        context.record.count_repair(time.time())
        files.set_segments_aside(facts.repair.unneeded_segments)
    names = [path.name for path in facts.repair.unneeded_segments]
    log_warn(context.log, "self-repair: set aside WAL segments that are not needed", segments=names, error=repair.cause)


@dataclass
class _UnsavedTickets:
    """Implements `TicketStore`. The directory is the old member's until its ID is removed."""

    tickets: Tickets

    def load(self) -> Tickets:
        return self.tickets

    def save(self, tickets: Tickets) -> None:
        self.tickets = tickets


async def take_new_id(context: RepairContext, facts: Facts, repair: Repair) -> Identity:
    """Replace the member as --auto-join replaces an empty one."""
    log_warn(context.log, "self-repair: taking a new member ID", error=repair.cause)
    unsaved = _UnsavedTickets(Tickets())
    with extending_start(), facts.data_dir.lock():
        # It never bootstraps a cluster: a bug can make the WALs of all members look corrupt.
        joining = replace(context.config, initial_cluster_state="existing")
        identity = await find_identity(context.host, joining, unsaved)
        check_unchanged(facts, with_log=True)
        context.record.count_repair(time.time(), is_replaced=True)
        move_replaced_member(context)
    context.host.tickets.save(unsaved.tickets)
    return identity


def move_replaced_member(context: RepairContext) -> None:
    aside = context.host.set_member_aside()
    context.record.update(is_replaced=False, lost_id=0)
    log_warn(context.log, "self-repair: moved the files of the old member ID aside", path=str(aside))


async def wait_for_voters(context: RepairContext, facts: Facts, repair: Repair) -> bool:
    """Return False when the table lets the member go on under its old ID, or True if other files have appeared."""
    log, local, last_seen = context.log, facts.repair.local, facts.fingerprint
    assert local is not None
    advice = advise_replacement(context.config, local.member_id)

    async def check() -> bool:
        nonlocal last_seen
        facts.repair.voters = await RepairSurvey(context, local).ask_voters()
        before, last_seen = last_seen, facts.data_dir.fingerprint()
        if last_seen != before:
            raise MustWait("the data directory is changing")
        if last_seen != facts.fingerprint:
            return True
        if isinstance(outcome := decide(facts), Repair):
            raise MustWait(outcome.awaited)
        log_warn(log, f"{repair.cause}, and goes on under its old ID, which is a risk", advice=advice)
        return False

    status = Status(cluster_id=local.cluster_id, member_id=local.member_id, last_index=facts.log.last_index)
    with extending_start():
        async with context.host.answering(lambda: Notice(PeerState.STARTING, pages={STATUS_PATH: asdict(status)})):
            text = f"{repair.cause}, and waits for all voters"
            return await context.host.waiter.repeat(check, text, advice=f"{advice}. {repair.way_out}")
