"""Notices and records that a member has lost log entries, and tells the operator how to replace it."""

import shlex

from etcdkit.base.ids import format_id
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_error
from etcdkit.base.standby import STANDBY_NAME
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.facts import may_repair
from etcdkit.embed.start.host import StartHost
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.peers import LocalMember


def maybe_note_lost_log(host: StartHost[object], facts: Facts, identity: Identity) -> bool:
    """Return whether the start must choose again. Only its identity shows whether an empty member has lost entries."""
    repair, joined = facts.repair, identity.existing_cluster
    if not repair.is_on or host.config.auto_join or facts.log.is_intact or repair.local:
        return False
    if joined and any(member.id == joined.member_id and member.client_urls for member in joined.remotes):
        repair.record = host.record.load().with_loss(member_id=joined.member_id, index=1)
        host.record.save(repair.record)
    cluster = joined or identity.new_cluster()
    repair.local = LocalMember(cluster_id=cluster.cluster_id, member_id=cluster.member_id, members=cluster.members)
    return repair.record.lost_id == cluster.member_id


def record_loss(host: StartHost[object], member_id: int, *, index: int) -> None:
    try:
        if may_repair(host.config):
            host.record.save(host.record.load().with_loss(member_id=member_id, index=index))
    except StorageError as error:
        log_error(host.log, "cannot record the loss of log entries; replace this member", error=str(error))


def advise_replacement(config: Config, member_id: int) -> str:
    urls = ",".join(config.initial_advertise_peer_urls)
    add = shlex.join(["etcdctl", "member", "add", config.name, f"--peer-urls={urls}"])
    # Without its data, only the name tells a member's role.
    add = f"`{add} --learner`" if config.name == STANDBY_NAME else f"`{add}`, with --learner if it is a learner"
    return (
        f"To replace this member, stop it, move its data directory{' and its --wal-dir' if config.wal_dir else ''} "
        f"aside, and run against a healthy member: `etcdctl member remove {format_id(member_id)}` and {add}. "
        "Then start it with --initial-cluster-state=existing"
    )
