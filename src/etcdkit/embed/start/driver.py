"""The start of a member: upgrade and inspect, choose, ask the peers, act, open.

A completed restore, a repair, and a store that fails to open change the facts, so the start then chooses again. The
same code runs in `etcd` and in the simulator (host.py). What a usual start does not need is imported where it is used.
"""

import gc
from dataclasses import replace

from etcdkit.base.log import log_warn
from etcdkit.embed.self_repair.losses import advise_replacement, maybe_note_lost_log, record_loss
from etcdkit.embed.settings.errors import AlreadyBootstrapped, StartError
from etcdkit.embed.start.choice import AutoJoin, CompleteRestore, Founding, Join, Opening, Refuse, Restart, choose_start
from etcdkit.embed.start.facts import StartFacts
from etcdkit.embed.start.forced_start import refuse_beside_quorum
from etcdkit.embed.start.founders import found_cluster
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.identity import identify_founder, identify_restart
from etcdkit.embed.start.join import join_cluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.mismatch import has_stale_tickets
from etcdkit.server.datadir.repairs import Repair, record_install
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.bolt.pages import BoltError


async def drive_start[OpenedT](host: StartHost[OpenedT]) -> OpenedT:
    """Return what `host.open` returns, once the member may serve. Raise StartError, StorageError or OSError."""
    facts = host.inspect()
    identity: Identity | None = None  # kept between the rounds: asking again could change the cluster again
    is_retry = is_restore_complete = False
    while True:
        facts.is_restore_complete = is_restore_complete
        match choice := choose_start(facts, host.config):
            case Refuse():
                if choice.obstacle:
                    log_warn(host.log, "self-repair: not attempted", reason=choice.obstacle)
                raise choice.error
            case CompleteRestore():
                from etcdkit.embed.start.restored import complete_restore

                await complete_restore(host, facts)
                facts = host.inspect()
                is_restore_complete = True
            case Repair():
                is_retry = True
                repaired = await host.repair(facts.files, choice)
                if repaired.has_changed_files:
                    facts, identity = host.inspect(), repaired.identity
            case _:
                identity = identity or await _find_identity(host, facts, choice)
                if maybe_note_lost_log(host, facts.files, identity):
                    continue
                if (record := record_install(choice.plan)) != facts.files.repair.record:
                    host.record.save(record)
                try:
                    opened = host.open(choice.plan, identity)
                except (StoreDamaged, BoltError) as error:
                    is_retry, facts = True, host.inspect(error)
                    continue
                if is_retry:
                    # The cycles of caught errors keep old WAL segments open, and `etcd` freezes them after the start.
                    gc.collect()
                return opened


async def _find_identity(host: StartHost[object], facts: StartFacts, choice: Opening) -> Identity:
    if has_stale_tickets(facts.files):
        host.drop_tickets()
    # The `db` of a restore gets a log with the cluster ID that its members have agreed on.
    agreed = facts.restore.outcome if facts.restore and facts.restore.is_applied else None
    match choice:
        case Founding() if agreed and facts.is_restore_complete:
            return replace(await identify_founder(host.config, host.log), cluster_id=agreed.cluster_id)
        case Restart() if agreed:
            return replace(identify_restart(host, choice.plan, facts.tickets), cluster_id=agreed.cluster_id)
        case Restart():
            if host.config.force_new_cluster:
                await refuse_beside_quorum(host, facts.files)
            elif facts.is_force_refused:
                host.force_refusal.drop()
            return identify_restart(host, choice.plan, facts.tickets)
        case Join():
            return await join_cluster(host, choice.plan)
        case AutoJoin():
            from etcdkit.embed.auto_join.start import find_identity

            return await find_identity(host, host.config, host.tickets)
        case Founding():
            try:
                return await found_cluster(host, choice.plan)
            except AlreadyBootstrapped as error:
                record_loss(host, error.member_id, index=1)
                raise StartError(f"{error}. {advise_replacement(host.config, error.member_id)}") from None
