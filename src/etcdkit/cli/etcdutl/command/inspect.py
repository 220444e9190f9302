"""etcdutl inspect DIR: what a stopped member's data directory holds, and what a start would do. It changes nothing.

The exit status is 0 even if a start would be refused: that is a result. It asks no peer, and does not know the flags.
"""

import json
import os
from typing import Final

from etcdkit.admin.errors import file_errors
from etcdkit.base.go.text import to_text
from etcdkit.base.ids import format_id
from etcdkit.cli.common.output import safe_message
from etcdkit.cli.common.printer.choice import check_format
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.facts import DatabaseFacts, Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.plan import Action
from etcdkit.server.datadir.refusal import StartRefusal
from etcdkit.server.datadir.repairs import Repair, RepairStep, can_rebuild, describe_guards
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.storage.schema import buckets, records

type Fields = dict[str, object]

_STEPS: Final = {
    RepairStep.MOVE_ASIDE: "move the files aside, and join with a new member ID",
    RepairStep.DROP_SEGMENTS: "set aside the WAL segments that are not needed",
    RepairStep.REPLACE: "take a new member ID, if it runs with --auto-join",
    RepairStep.REBUILD: "rebuild the store from the WAL",
    RepairStep.WAIT_FOR_DONOR: "ask its peers for a snapshot",
    RepairStep.WAIT_FOR_VOTERS: "wait until all other voters have caught up",
}


def run(session: OfflineSession) -> None:
    check_format(session.format, ("simple", "json"))
    path = session.words[0]
    with file_errors(path, "open"):
        os.listdir(path)
    facts = inspect(DataDir.from_flags(path, session.flags.string("wal-dir")), verify=True)
    report = {"log": _describe_log(facts), "store": _describe_store(facts.database), "start": _describe(facts)}
    if guards := describe_guards(facts):
        report["start"]["guards"] = "; ".join(guards)
    if session.format == "json":
        print(json.dumps(report))
        return
    for part, fields in report.items():
        for name, value in fields.items():
            if value != "":
                print(safe_message(f"{part} {name.replace('_', ' ')}: {value}"))


def _describe_log(facts: Facts) -> Fields:
    log = facts.log
    fields: Fields = {
        "path": str(facts.data_dir.wal),
        "state": log.state,
        "error": log.error,
        "id": log.store_id.decode(),
    }
    if log.is_intact:
        fields |= {
            "cluster_id": format_id(log.cluster_id),
            "member_id": format_id(log.member_id),
            "last_term": log.last_term,
            "last_index": log.last_index,
            "commit_index": log.hard_state.commit,
            "snapshot_index": log.snapshot.index,
        }
    return fields


def _describe_store(store: DatabaseFacts) -> Fields:
    fields: Fields = {
        "path": str(store.path),
        "state": store.state,
        "error": store.error,
        "id": store.store_id.decode(),
    }
    if store.is_intact:
        own_format = "LMDB" if store.has_checksums else "LMDB without checksums"
        fields |= {
            "format": "bbolt" if store.is_bolt else own_format,
            "cluster_version": to_text(store.cluster_records[buckets.CLUSTER].get(records.CLUSTER_VERSION, b"")),
            "applied_term": store.term,
            "applied_index": store.index,
            "revision": store.revision,
        }
    return fields


def _describe(facts: Facts) -> Fields:
    outcome = decide(facts)
    if isinstance(outcome, StartRefusal):
        obstacle = {"repair_obstacle": outcome.obstacle} if outcome.obstacle else {}
        return {"action": "refuse", "reason": outcome.reason, "details": str(outcome), **obstacle}
    if isinstance(outcome, Repair):
        details = f"{outcome.cause}. Start the member: it will {_STEPS[outcome.step]}"
        if outcome.step == RepairStep.WAIT_FOR_DONOR and can_rebuild(facts):
            details += f", or else {_STEPS[RepairStep.REBUILD]}"
        return {"action": "repair", "reason": outcome.reason, "step": outcome.step, "details": details}
    first = "create an empty store" if outcome.action == Action.CREATE else f"{outcome.action} {outcome.source.path}"
    if facts.needs_upgrade:
        first = f"upgrade the files of an earlier release, {first}"
    count = len(outcome.entries_after(outcome.applied_index))
    then = f"replay {count} entries of the log" if outcome.facts.log.is_intact else "bootstrap or join a cluster"
    return {"action": outcome.action, "details": f"{first}, then {then}"}
