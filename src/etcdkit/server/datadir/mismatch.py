"""The rows of the decision table that tell whether a database and a log belong together. The rescue obeys them, too.

Equal IDs prove it. Files of upstream, of a restore and of releases before 0.4 have none, so their content is compared.
"""

import shlex
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.server.datadir.facts import RESTORE_TERM, Facts, State
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.datadir.store_id import is_same_id
from etcdkit.storage.rescue_command import rescue_command

_CHECK_VOLUMES: Final = "Check --data-dir, --wal-dir and their volumes first"


def find_mismatch(facts: Facts) -> StartRefusal | None:
    if facts.ambiguity:  # no rescue is advised, because it might take the outdated file
        return StartRefusal(Reason.MISMATCH, facts.ambiguity, advice=_CHECK_VOLUMES)
    rows = (_other_cluster, _other_id, _restore_beside_old_log, _other_content, _other_snap, _log_without_id)
    cause = next(filter(None, (row(facts) for row in rows)), None)
    if cause is None:
        return None
    advice = _CHECK_VOLUMES
    if _other_id(facts):
        advice += advise_on_copied_store(facts)
    if facts.database.is_intact:
        command = rescue_command(facts.data_dir.path, database=facts.database.path)
        advice += ". If the cluster has a quorum, replace this member"
        advice += f". Otherwise, to make a new cluster from that database alone, run: {command}"
    return StartRefusal(Reason.MISMATCH, cause, advice=advice)


def advise_on_copied_store(facts: Facts) -> str:
    """Nothing in a store proves that it is a peer's: a cluster that is made again may have the same IDs."""
    db = facts.data_dir.db
    if facts.database.path != db or not facts.log.store_id or len(facts.log.find_member_ids()) < 2:
        return ""
    command = shlex.join(["mv", str(db), f"{db}.copied"])
    return f". If that file is a copy of a peer's, run `{command}` and start again: the member then repairs itself"


def _other_cluster(facts: Facts) -> str | None:
    known, log = facts.auto_join_cluster_id, facts.log
    if not log.is_intact or known in (0, log.cluster_id) or has_stale_tickets(facts):
        return None
    return (
        f"the data directory is of cluster {format_id(known)} ({facts.data_dir.tickets}), "
        f"but the log is of cluster {format_id(log.cluster_id)}"
    )


def has_stale_tickets(facts: Facts) -> bool:
    """Return whether a script has replaced the database and the log, and left the file of --auto-join behind."""
    database, log = facts.database, facts.log
    if facts.auto_join_cluster_id in (0, log.cluster_id):
        return log.is_just_restored and database.is_bolt
    return log.is_intact and database.is_intact and (database.is_bolt or is_same_id(database.store_id, log.store_id))


def _other_id(facts: Facts) -> str | None:
    of_store, of_log = facts.database.store_id, facts.log.store_id
    if of_store and of_log and not is_same_id(of_store, of_log):
        return f"{_not_together(facts)}: their IDs differ"
    return None


def _restore_beside_old_log(facts: Facts) -> str | None:
    database, log = facts.database, facts.log
    if not database.is_just_restored or log.hard_state.term <= RESTORE_TERM:
        return None
    # Upstream leaves the same files if it crashes before its first commit.
    is_upstreams_first_run = not log.store_id and (log.restore_index > 0 or database.newest is None)
    if is_upstreams_first_run and not facts.has_unused_log:
        return None
    return (
        f"{database.path} is freshly restored, but {facts.data_dir.wal} has an earlier log, which would undo the "
        "restore. Replace that log by the member/wal of the restore"
    )


def _other_content(facts: Facts) -> str | None:
    database, log = facts.database, facts.log
    if not (database.is_intact and log.is_intact):
        return None
    is_upstreams = database.is_bolt and not log.store_id
    # etcd 3.4 and upstream's `backup` may leave another term in the file, and a restore by 3.4 other members.
    if database.term and not is_upstreams and log.find_term(database.index) not in (None, database.term):
        entry = f"entry {database.index} of term {database.term}"
        return f"{_not_together(facts)}: it has applied {entry}, which the log lacks"
    if is_same_id(database.store_id, log.store_id) or database.index <= log.restore_index or log.is_v2_backup:
        return None
    if database.term and database.member_ids and database.member_ids.isdisjoint(log.find_member_ids()):
        return f"{_not_together(facts)}: they have no member in common"
    is_log_complete = not (log.start.index or log.restore_index or log.id_file.has_unlogged_data)
    if database.is_bolt and log.store_id and is_log_complete and log.lacks_last_write(database):
        return f"{_not_together(facts)}: the log lacks its last write"
    return None


def _other_snap(facts: Facts) -> str | None:
    snapshot = facts.log.snapshot
    for recorded in facts.log.recorded:
        voters = set(recorded.conf_state.voters) if recorded.conf_state else set()
        if recorded.index == snapshot.index and voters and voters.isdisjoint(snapshot.conf_state.voters):
            return f"the .snap file of index {snapshot.index} in {facts.data_dir.snap} has other members than the log"
    return None


def _log_without_id(facts: Facts) -> str | None:
    database, log = facts.database, facts.log
    if not database.store_id or log.store_id or not log.is_intact or log.is_v2_backup:
        return None
    if database.state != State.CORRUPT and not log.lacks_last_write(database):
        return None
    command = f"echo {database.store_id.decode()} > {shlex.quote(str(facts.data_dir.id_file))}"
    return (
        f"{database.path} may not belong to the log: {facts.data_dir.id_file} is missing or corrupt. "
        f"If you know that this is its log, `{command}` repairs that"
    )


def _not_together(facts: Facts) -> str:
    return f"{facts.database.path} does not belong to the log in {facts.data_dir.wal}"
