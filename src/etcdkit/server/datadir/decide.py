"""The decision table: what a start does with a data directory. It is pure, and the first row that applies decides.

    the directory                                               the start
    a part is locked, too new or unreadable                     is refused
    database and log do not belong together (mismatch.py)       is refused
    the log is corrupt, or is missing beside signs of data      is refused
    the database is corrupt                                     is refused
    the database or a .snap is beyond the end of the log        is refused
    the log continues the database                              opens or imports it
    the log continues a received snapshot or its own import     installs that file
    there is no database, and the log has all writes            creates an empty store, and replays the log
    otherwise                                                   is refused

The `db` of a restore without its log serves its v3 data, with the members that the flags give. After an import, a
missing database is rebuilt only from `db.imported`: the log alone may lack restored keys.

A missing `.snap` is made from the database or the log if they have all that it held. Otherwise the start is refused.
The rows of repairs.py then turn some of these results into a repair or a wait.
"""

import shlex
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_pb2 import ConfChange
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Snapshot
from etcdkit.server.bootstrap.snapshot_from_store import make_snapshot
from etcdkit.server.datadir.facts import RESTORE_TERM, DatabaseFacts, Facts, State
from etcdkit.server.datadir.mismatch import advise_on_copied_store, find_mismatch
from etcdkit.server.datadir.plan import Action, Plan
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.datadir.repairs import Repair, plan_repair
from etcdkit.state.members import Member
from etcdkit.state.members.membership import conf_state_of, make_v2store
from etcdkit.state.members.versions import behavior_of
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.rescue_command import find_data_dir, rescue_advice
from etcdkit.storage.schema import buckets, records

_UNUSABLE: Final = {State.LOCKED: Reason.LOCKED, State.TOO_NEW: Reason.TOO_NEW, State.UNREADABLE: Reason.UNREADABLE}
# The `db` in a backup of a running member is copied a moment after the log. A start fills that gap in memory.
BACKUP_LAG_ENTRIES_MAX: Final = 100_000


def decide(facts: Facts) -> Plan | Repair | StartRefusal:
    outcome = decide_by_files(facts)
    repair = plan_repair(facts, outcome) if facts.repair.is_on else None
    return repair or outcome


def decide_by_files(facts: Facts) -> Plan | StartRefusal:
    if facts.damage:
        return _refuse_damage(facts.damage)
    for row in (find_unusable, find_mismatch, _corrupt_log, _missing_log, _corrupt_database, _log_behind):
        if refusal := row(facts):
            return refusal
    choice = _choose_source(facts)
    if choice is None:
        return _missing_database(facts)
    action, source = choice
    snapshot = _choose_snapshot(facts, source)
    if snapshot is None:
        index = facts.log.recorded[-1].index
        return _refuse(facts, Reason.SNAP_MISSING, f"{facts.data_dir.snap} has no intact .snap file of index {index}")
    return Plan(facts, action, source, snapshot)


def _refuse_damage(damage: StorageError) -> StartRefusal:
    # For a file elsewhere, the advice only works on a copy, so it cannot disturb a repair.
    if isinstance(damage, StoreDamaged) and find_data_dir(damage.file):
        return StartRefusal(Reason.STORE_CORRUPT, damage.finding, advice=damage.advice, damage=damage)
    return StartRefusal(Reason.STORE_CORRUPT, str(damage), damage=damage)


def find_unusable(facts: Facts) -> StartRefusal | None:
    for part in (facts.database, facts.log):
        if part.state in _UNUSABLE:
            return StartRefusal(_UNUSABLE[part.state], part.error)
    return None


def _corrupt_log(facts: Facts) -> StartRefusal | None:
    return _refuse(facts, Reason.LOG_CORRUPT, facts.log.error) if facts.log.state == State.CORRUPT else None


def _missing_log(facts: Facts) -> StartRefusal | None:
    database = facts.database
    if facts.log.is_intact:
        return None
    if database.index:
        has_data = database.term > RESTORE_TERM  # else a new log may continue it, which the start checks
    else:
        other_files = facts.snap_files or facts.imported or facts.unlinked_store
        has_data = bool(database.state == State.CORRUPT or other_files or facts.has_unused_log)
    return refuse_missing_log(facts) if has_data else None


def refuse_missing_log(facts: Facts) -> StartRefusal:
    data_dir = facts.data_dir
    text = f"{data_dir.member} has data, but {data_dir.wal} has no log. Check --wal-dir and its volume first"
    if facts.database.state == State.ABSENT and not facts.imported:
        command = shlex.join(["mv", str(data_dir.member), f"{data_dir.member}.old"])
        return StartRefusal(Reason.LOG_MISSING, text, advice=f"To start without data, run: {command}")
    text += ". To start without data, move the data directory away. Go on only if the log is lost"
    return _refuse(facts, Reason.LOG_MISSING, text)


def _corrupt_database(facts: Facts) -> StartRefusal | None:
    return _refuse(facts, Reason.STORE_CORRUPT, facts.database.error) if facts.database.state == State.CORRUPT else None


def _log_behind(facts: Facts) -> StartRefusal | None:
    database, log, later = facts.database, facts.log, facts.unrecorded_snapshot
    if not log.is_intact:
        return None
    end = f"but the log ends at index {log.last_index}"
    if database.index > log.last_index + (BACKUP_LAG_ENTRIES_MAX if log.is_v2_backup else 0):
        cause = f"the store has applied index {database.index}, {end}: the log is an old copy, or has lost its end"
        return _refuse(facts, Reason.LOG_BEHIND, cause + (advise_on_copied_store(facts) if database.is_bolt else ""))
    # In a larger cluster, a crash leaves such a file of the leader's.
    is_own = len(later.conf_state.voters) == 1 and not later.conf_state.learners
    if is_own and later.index > log.last_index and not log.is_just_restored:
        return StartRefusal(
            Reason.LOG_BEHIND,
            f"{facts.data_dir.snap} has a snapshot of index {later.index}, {end}",
            advice="Check --wal-dir and its volume first. "
            f"If you put back older data on purpose, run: {shlex.join(['rm', *map(str, facts.unrecorded)])}",
        )
    return None


def _choose_source(facts: Facts) -> tuple[Action, DatabaseFacts] | None:
    database, log, received, imported = facts.database, facts.log, facts.received, facts.imported
    needed = max(log.start.index, log.restore_index, int(log.id_file.has_unlogged_data))
    if database.is_intact and database.index >= needed:
        return Action.IMPORT if database.is_bolt else Action.OPEN, database
    if received and received.is_intact:
        return Action.INSTALL, received
    # An imported database may have had keys before the log began, and not every such restore leaves a sign.
    may_lack_keys = log.id_file.may_lack_keys or (imported and log.lacks_last_write(imported))
    if not needed and not may_lack_keys:
        return Action.CREATE, DatabaseFacts(path=facts.data_dir.db)
    if imported and imported.is_intact and facts.is_import_of_log and needed <= imported.index <= log.last_index:
        return Action.INSTALL, imported
    return None


def refuse_lost_link(facts: Facts) -> StartRefusal:
    link, target = facts.data_dir.db, facts.unlinked_store
    command = shlex.join(["ln", "-s", str(target), str(link)])
    text = f"{link} is missing, but there is a store at {target}. To use it, run: {command}"
    return StartRefusal(Reason.STORE_MISSING, text)


def _missing_database(facts: Facts) -> StartRefusal:
    database, log = facts.database, facts.log
    if facts.received and facts.received.error:
        return _refuse(facts, _UNUSABLE.get(facts.received.state, Reason.STORE_CORRUPT), facts.received.error)
    if facts.unlinked_store:
        return refuse_lost_link(facts)
    if log.start.index > log.restore_index:
        lack = f"the log begins after the snapshot at index {log.start.index}, and a start needs the entries between"
    elif log.id_file.import_digest and not (log.restore_index or log.id_file.has_unlogged_data):
        lack = f"{facts.data_dir.wal} continues an imported database, and may lack some of its keys"
    else:
        lack = f"{facts.data_dir.wal} is the log of a restored member, which lacks the restored keys"
    if database.is_intact:
        return _refuse(facts, Reason.STORE_BEHIND, f"the store has applied index {database.index}, but {lack}")
    cause = f"{database.path} is missing or empty, and {lack}. Check --data-dir and its volume first"
    return _refuse(facts, Reason.STORE_MISSING, cause)


def _choose_snapshot(facts: Facts, source: DatabaseFacts) -> Snapshot | None:
    log = facts.log
    if not log.recorded or log.snapshot.index >= log.recorded[-1].index:
        return log.snapshot
    version = source.cluster_records.get(buckets.CLUSTER, {}).get(records.CLUSTER_VERSION, b"").decode()
    if source.index >= log.recorded[-1].index and not behavior_of(version).has_v2_api:
        term = log.find_term(source.index) or log.start.term
        return make_snapshot(source.cluster_records.__getitem__, index=source.index, term=term)
    if log.snapshot.index < log.start.index:
        return None
    if log.snapshot.index >= log.restore_index:
        return log.snapshot
    # Some restore scripts delete the .snap. A corrupt one is different: it may have keys of the v2 API.
    added = log.entries[: log.restore_index]
    if facts.snap_files != facts.unrecorded or any(entry.type != ENTRY_CONF_CHANGE for entry in added):
        return None
    members = [Member.from_json(ConfChange.FromString(entry.data).context) for entry in added]
    return Snapshot(make_v2store(members, (), "").dump(), log.restore_index, RESTORE_TERM, conf_state_of(members))


def _refuse(facts: Facts, reason: Reason, cause: str) -> StartRefusal:
    return StartRefusal(reason, cause, advice=rescue_advice(facts.data_dir.path, facts.data_dir.separate_wal))
