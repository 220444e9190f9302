"""The rows of the decision table for self-repair. A member keeps its ID only while it keeps its log, term and vote.

    the directory                               the start
    its member ID was replaced                  moves the old files aside
    the log is corrupt                          drops segments that it does not need; else takes a new ID
    the store is corrupt, missing or differs    fetches from a donor that has a witness; else rebuilds the store; else
                                                fetches from an unconfirmed donor; else waits for a donor
    the last run found the store corrupt        the same, but it does not wait: that may be a false alarm on all members
    the log has lost entries                    takes a new ID; else waits for all voters

A start waits for peers that it has not asked yet, and decides again after each step. The changes to the record are
here, too, so that tests/support/server/repair_model.py explores them.
"""

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from etcdkit.server.datadir.facts import Facts, State
from etcdkit.server.datadir.peers import PeerFacts, StoreVerdict, find_awaited, judge
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.state.members.roster import merge_rosters
from etcdkit.storage.rescue_command import rescue_command

_DIFFERS: Final = "the repaired store differs from that of a peer"
_SUSPECT: Final = "the last run found corruption"
_LOST: Final = "this member has lost log entries"
_CONTRADICTED: Final = "its data differs from that of other members; compare them with `etcdctl endpoint hashkv`"
_NOT_ASKED: Final = "the peers' answers"


class RepairStep(StrEnum):
    MOVE_ASIDE = "move aside"
    DROP_SEGMENTS = "drop segments"
    REPLACE = "replace"
    FETCH = "fetch"
    REBUILD = "rebuild"
    WAIT_FOR_DONOR = "wait for donor"
    WAIT_FOR_VOTERS = "wait for voters"


@dataclass(frozen=True, slots=True)
class Repair:
    step: RepairStep
    reason: Reason
    cause: str
    donor: PeerFacts | None = None
    is_confirmed: bool = False  # the donor has enough witnesses
    awaited: str = ""
    way_out: str = ""  # of a wait


def plan_repair(facts: Facts, of_files: Plan | StartRefusal) -> Repair | StartRefusal | None:
    """Return what takes the place of the decision from the files alone."""
    repair = facts.repair
    if repair.record_error:
        return StartRefusal(Reason.UNREADABLE, repair.record_error)
    if repair.record.is_replaced and facts.log.state != State.LOCKED:
        return Repair(RepairStep.MOVE_ASIDE, Reason.REPLACED, "the cluster has removed this member ID")
    if isinstance(of_files, StartRefusal):
        if of_files.reason in (Reason.STORE_CORRUPT, Reason.STORE_MISSING):
            return _new_store(facts, of_files)
        return _corrupt_log(facts, of_files) if of_files.reason == Reason.LOG_CORRUPT else None
    if refusal := find_barred_store(of_files):
        return _new_store(facts, refusal)
    return _suspect_store(facts) or _lost_entries(facts)


def find_barred_store(plan: Plan) -> StartRefusal | None:
    repair = plan.facts.repair
    if not repair.record.differs or repair.is_accepted or not plan.keeps_store:
        return None
    advice = f"Replace this member. To use that store anyway, run: {plan.facts.data_dir.record.accept_command}"
    return StartRefusal(Reason.STORE_DIFFERS, _DIFFERS, advice=advice)


def describe_guards(facts: Facts) -> list[str]:
    """Return what the record says against files that may look intact."""
    repair, record = facts.repair, facts.repair.record
    guards = {
        repair.record_error: bool(repair.record_error),
        _DIFFERS: record.differs and not repair.is_accepted,
        "no witness has confirmed the repaired store": record.is_unchecked and not repair.is_accepted,
        _LOST: _is_log_short(facts),
    }
    return [text for text, applies in guards.items() if applies]


# -- the store


def _suspect_store(facts: Facts) -> Repair | None:
    if not facts.repair.is_suspect or facts.repair.record.differs:
        return None
    outcome = _new_store(facts, StartRefusal(Reason.STORE_CORRUPT, _SUSPECT))
    if isinstance(outcome, StartRefusal):
        return None
    has_no_donor = outcome.step == RepairStep.WAIT_FOR_DONOR and facts.repair.donors is not None
    return None if has_no_donor else outcome


def _new_store(facts: Facts, refusal: StartRefusal) -> Repair | StartRefusal:
    repair, local = facts.repair, facts.repair.local
    if not facts.log.is_intact or local is None:
        return refusal
    if obstacle := _find_store_obstacle(facts):
        return refusal.with_obstacle(obstacle)
    reason, cause = refusal.reason, refusal.cause.rstrip(". ")
    if repair.donors is None and not local.is_alone:
        return _wait_for_donor(facts, reason, cause, _NOT_ASKED)
    peers = repair.donors or []
    best = {
        judge(local, peer.member.id, peer.history, peers): peer
        for peer in sorted(peers, key=_rank)
        if not peer.donor_obstacle
    }
    if StoreVerdict.CONFIRMED in best:
        return Repair(RepairStep.FETCH, reason, cause, best[StoreVerdict.CONFIRMED], is_confirmed=True)
    if can_rebuild(facts):
        if repair.room_error:
            return StartRefusal(reason, f"{cause}, and it cannot be rebuilt: {repair.room_error}")
        return Repair(RepairStep.REBUILD, reason, cause)
    if StoreVerdict.UNCONFIRMED in best:
        return Repair(RepairStep.FETCH, reason, cause, best[StoreVerdict.UNCONFIRMED])
    if all(peer.lacks_self_repair for peer in peers):
        return refusal.with_obstacle("this member has no peer that supports self-repair")
    awaited = "; ".join(sorted(f"{peer.name}: {peer.donor_obstacle or _CONTRADICTED}" for peer in peers))
    return _wait_for_donor(facts, reason, cause, awaited)


def _find_store_obstacle(facts: Facts) -> str:
    if facts.repair.is_store_new:
        return "the repaired store is refused, too"
    if facts.repair.may_lack_volume:
        return "a volume may be missing"
    if facts.database.is_bolt and facts.log.store_id:
        return "the store was replaced by another file, as for a restore"
    return facts.repair.obstacle


def _rank(peer: PeerFacts) -> tuple[bool, int]:
    return (peer.status.is_leader, peer.status.applied_index) if peer.status else (False, 0)


def can_rebuild(facts: Facts) -> bool:
    """A log that ends too early lacks writes. And it cannot correct a store that differs from the peers'."""
    is_log_whole = facts.repair.rebuild_index is not None and _find_known_index(facts) <= facts.log.last_index
    return is_log_whole and not facts.repair.record.differs


def _find_known_index(facts: Facts) -> int:
    """Return the highest index that the log is known to have had."""
    repair = facts.repair
    recorded = repair.record.applied_index if repair.is_suspect or repair.record.differs else 0
    return max(facts.database.index, recorded, repair.acknowledged_index)


def _wait_for_donor(facts: Facts, reason: Reason, cause: str, awaited: str) -> Repair:
    rescue = rescue_command(facts.data_dir.path, facts.data_dir.separate_wal)
    way_out = (
        "Start a member that has a good store, and stop any that has diverged. "
        f"If no member has a good store, stop all members and run: {rescue}"
    )
    return Repair(RepairStep.WAIT_FOR_DONOR, reason, cause, awaited=awaited, way_out=way_out)


# -- the log


def _corrupt_log(facts: Facts, refusal: StartRefusal) -> Repair | StartRefusal:
    repair = facts.repair
    if not repair.unneeded_segments and not repair.may_replace:
        return refusal
    if repair.obstacle:
        return refusal.with_obstacle(repair.obstacle)
    step = RepairStep.DROP_SEGMENTS if repair.unneeded_segments else RepairStep.REPLACE
    return Repair(step, refusal.reason, facts.log.error)


def _is_log_short(facts: Facts) -> bool:
    log, local = facts.log, facts.repair.local
    member_id = local.member_id if local else log.member_id
    return member_id != 0 and facts.repair.record.is_log_short(member_id=member_id, last_index=log.last_index)


def _lost_entries(facts: Facts) -> Repair | None:
    repair = facts.repair
    if repair.local is None or not _is_log_short(facts):
        return None
    # If members are restored one by one, the old leader calls them. A new ID would undo their restore.
    if repair.may_replace and not repair.obstacle and not facts.log.is_just_restored:
        return Repair(RepairStep.REPLACE, Reason.ENTRIES_LOST, _LOST)
    awaited = _NOT_ASKED if repair.voters is None else find_awaited(repair.local, repair.voters)
    if not awaited:
        return None
    way_out = "To accept the risk of lost writes, start this member once with --feature-gates=SelfRepair=false"
    return Repair(RepairStep.WAIT_FOR_VOTERS, Reason.ENTRIES_LOST, _LOST, awaited=awaited, way_out=way_out)


# -- the record. After a crash, each of these must also be safe beside the files before the step.


def _record_unconfirmed(facts: Facts) -> RepairRecord:
    """The old store keeps its origin: if it was only suspect, it may serve again."""
    record = facts.repair.record
    return record if record.is_unchecked else replace(record, is_unchecked=True, origin_id=facts.log.member_id)


def record_fetch(facts: Facts, *, donor_id: int, snapshot_index: int) -> RepairRecord:
    record, known_index = _record_unconfirmed(facts), _find_known_index(facts)
    if known_index > facts.log.last_index or _is_log_short(facts):
        # The snapshot makes the log longer, which would hide that it was rolled back.
        record = record.with_loss(member_id=facts.log.member_id, index=max(known_index, snapshot_index + 1))
    return replace(record, donor_id=donor_id, is_rebuilding=False)


def record_rebuild(facts: Facts) -> RepairRecord:
    """The old store and the `.snap` files are set aside next, so keep what they know about the members."""
    repair, database = facts.repair, facts.database
    record = replace(_record_unconfirmed(facts), donor_id=0, is_rebuilding=True)
    return record.with_roster(merge_rosters(repair.snapshot_roster, database.roster, record.roster))


def record_install(plan: Plan) -> RepairRecord:
    """Return the record that must be saved before the plan is carried out."""
    record = plan.facts.repair.record
    if record.is_unchecked and plan.source is plan.facts.received:
        return replace(record, origin_id=record.donor_id, differs=False)
    return record


def record_start(plan: Plan, member_id: int, *, is_forced: bool) -> RepairRecord:
    """Return the record of a member that has opened its files. `is_forced`: by --force-new-cluster."""
    repair = plan.facts.repair
    record = replace(record_install(plan), lost_id=0, donor_id=0, is_replaced=False)
    is_new_history = plan.source.is_just_restored or not plan.facts.log.is_intact
    if is_new_history:
        record = record.without_rebuild()
    if plan.is_rebuild:
        record = replace(record, is_rebuilding=True)
    if record.differs and (is_forced or repair.is_accepted or not plan.keeps_store):
        record = replace(record, differs=False)
    if record.is_unchecked and (is_forced or is_new_history or plan.is_rebuild):
        record = replace(record, origin_id=member_id)
    return record
