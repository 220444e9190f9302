"""Reads and upgrades the directories of earlier releases."""

import json

from etcdkit.base.log import silent_logger
from etcdkit.cli.etcdutl.served_keys import open_keys
from etcdkit.server.datadir.act import prepare_store
from etcdkit.server.datadir.inspect import open_reader
from etcdkit.server.datadir.offline import plan_start
from etcdkit.server.datadir.plan import Action
from etcdkit.server.upgrade.steps import STORE_STEPS, upgrade
from tests.support.server.members import read_keys


def stored_keys(data_dir):
    with open_keys(str(data_dir.path)) as reader:
        return read_keys(reader)


def assert_upgrades(data_dir, keys):
    upgrade(data_dir, silent_logger())
    prepare_store(plan_start(data_dir), silent_logger())
    plan = plan_start(data_dir)
    assert plan.action == Action.OPEN and plan.source.has_checksums and plan.source.path == data_dir.db
    assert plan.source.store_id == plan.facts.log.store_id != b""
    with open_reader(plan.source) as reader:
        assert read_keys(reader) == keys != []
    assert [path.name for path in data_dir.member.glob("store/*") if not path.name.startswith("db")] == []
    assert not any(step.is_due(data_dir) for step in STORE_STEPS)


def write_split_record(data_dir, details):
    """Write the guards of a lost log and an unconfirmed store, as releases 0.5.1 to 1.1 do. Return the second file."""
    guards = {"lost_id": 7, "is_replaced": False, "corrupt_mtime_ns": 0, "applied_index": 0, "is_unchecked": True}
    guards |= {"differs": False, "repairs_total": 1, "repair_times": [1]}
    data_dir.make()
    data_dir.record.path.write_text(json.dumps(guards) + "\n")
    second = data_dir.member / "self-repair-details.json"
    second.write_text(details if isinstance(details, str) else json.dumps({"version": 1, **details}))
    return second
