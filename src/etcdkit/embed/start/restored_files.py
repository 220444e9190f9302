"""This module implements `host.RestoredFiles` for a real data directory. systemd waits while it copies a database."""

from functools import partial

from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.embed.sd_notify import extending_start
from etcdkit.server.bootstrap import former_members, restore_rewrite
from etcdkit.server.bootstrap.former_members import FormerMembers
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.facts import Facts


def plan_replacement(facts: Facts, planned: NewCluster, record: RestoreRecord | None = None) -> NewCluster:
    with extending_start():
        return restore_rewrite.plan_replacement(facts, planned, record)


async def rewrite(facts: Facts, new_cluster: NewCluster, record: RestoreRecord | None) -> None:
    """On a thread, so that the peers can read the outcome meanwhile."""
    with extending_start():
        await run_on_thread(partial(restore_rewrite.rewrite_restore, facts, new_cluster, record))


def save_record(facts: Facts, record: RestoreRecord) -> None:
    if not record.is_applied:
        check_unchanged(facts, with_log=True)  # a volume may be mounted, or restored again, while the member waits
    record.save(facts.data_dir)


def load_former_members(facts: Facts) -> FormerMembers:
    return former_members.load_former_members(facts.data_dir)


def save_former_members(facts: Facts, former: FormerMembers) -> None:
    former.save(facts.data_dir)
