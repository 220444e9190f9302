"""The first start rewrites a restore, as if that had got the members of the flags, and the agreed revision."""

import shutil
from dataclasses import replace

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.server.bootstrap import restore_rewrite
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.bootstrap.restore_record import Participant, RestoreOutcome, load_restore_record
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.storage.bolt.reader import BoltReader
from tests.support.server.members import serve, utl

URLS = {"a": ("http://127.0.0.1:1",), "b": ("http://127.0.0.1:2",)}
PLANNED = plan_new_cluster(URLS, "a", "etcd-cluster")
FLAGS = [
    "--name=a",
    "--initial-advertise-peer-urls=http://127.0.0.1:1",
    "--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2",
]
STEPS = [None, "write_database", "sync_directory", "write_snap", "write_log"]
RAISED = 5 * 10**11


class Interrupted(Exception):
    pass


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    serve(folder := tmp_path_factory.mktemp("source"), "key")
    return folder / "data"


def restore(source, target, *flags):
    utl("snapshot", "restore", source, f"--data-dir={target}", *flags)
    return DataDir(target)


def rewrite(data_dir, revision=0):
    """Return the cluster ID that follows from the restore. With a revision, the files get the ID 7 instead."""
    facts, record = inspect(data_dir), load_restore_record(data_dir)
    assert restore_rewrite.read_restored_members(facts) and record.describes(facts)
    base_id = restore_rewrite.plan_replacement(facts, PLANNED, record).cluster_id
    outcome = RestoreOutcome(
        base_id=base_id, cluster_id=7 if revision else base_id, revision=revision or record.revision
    )
    outcome = replace(outcome, participants=(Participant(PLANNED.member_id, "ticket", revision),))
    record = replace(record, outcome=outcome, moved_to=(*record.moved_to, outcome.revision))
    record.save(data_dir)
    restore_rewrite.rewrite_restore(facts, replace(PLANNED, cluster_id=outcome.cluster_id), record)
    return base_id


def interrupt_at(monkeypatch, step, data_dir, revision):
    def interrupt(*arguments):
        raise Interrupted

    with monkeypatch.context() as patch, pytest.raises(Interrupted):
        patch.setattr(restore_rewrite, step, interrupt)
        rewrite(data_dir, revision)


def describe(data_dir):
    log = inspect(data_dir).log
    with BoltReader(data_dir.db) as reader:
        content = {name: [item for items in reader.iterate(name) for item in items] for name in reader.bucket_names()}
    return log.cluster_id, log.member_id, log.snapshot.conf_state, content


@pytest.mark.parametrize("step", STEPS)
def test_it_equals_a_restore_with_flags_also_after_an_interrupted_raise(source, tmp_path, monkeypatch, step):
    plain = restore(source, tmp_path / "plain")
    if step:
        interrupt_at(monkeypatch, step, plain, RAISED)

    rewrite(plain)

    assert describe(plain) == describe(restore(source, tmp_path / "named", *FLAGS))


@pytest.mark.parametrize("step", STEPS)
def test_all_members_get_the_same_raised_files_also_after_an_interruption(source, tmp_path, monkeypatch, step):
    plain, named = restore(source, tmp_path / "plain"), restore(source, tmp_path / "named", *FLAGS)
    base_id = inspect(named).log.cluster_id
    if step:
        interrupt_at(monkeypatch, step, named, RAISED)

    assert rewrite(plain, RAISED) == rewrite(named, RAISED) == base_id

    assert describe(plain) == describe(named)
    facts = inspect(named)
    assert (facts.log.cluster_id, facts.database.revision) == (7, RAISED)
    assert [value != b"" for _, value in describe(named)[-1][b"key"]] == [True, False]


def test_a_restore_of_a_raised_cluster_knows_when_that_was(source, tmp_path):
    rewrite(first := restore(source, tmp_path / "first"), RAISED)

    record = load_restore_record(restore(first.db, tmp_path / "second", "--skip-hash-check"))

    assert (record.former_time, record.revision) == (RAISED, RAISED + 10**9)


def test_a_record_does_not_describe_the_files_of_another_restore(source, tmp_path):
    used, fresh = (restore(source, tmp_path / name, *FLAGS) for name in ("used", "fresh"))
    rewrite(used, RAISED)
    record = replace(load_restore_record(used), is_applied=True)
    assert record.describes(inspect(used))

    shutil.copy(fresh.db, used.db)

    assert not record.describes(inspect(used))


def test_a_corrupt_record_says_what_to_do(source, tmp_path):
    data_dir = restore(source, tmp_path / "new")
    data_dir.restore_record.write_text('{"revision": []}')

    with pytest.raises(StorageError, match="cannot read .*restore.json: .* Restore again"):
        load_restore_record(data_dir)
