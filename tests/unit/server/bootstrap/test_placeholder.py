"""The members of the flags replace the placeholder, as if the restore had got these flags."""

import pytest

from etcdkit.server.bootstrap import placeholder
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.datadir.inspect import inspect
from etcdkit.server.datadir.layout import DataDir
from tests.support.server.members import serve, utl

URLS = {"a": ("http://127.0.0.1:1",), "b": ("http://127.0.0.1:2",)}
FLAGS = [
    "--name=a",
    "--initial-advertise-peer-urls=http://127.0.0.1:1",
    "--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2",
]


class Interrupted(Exception):
    pass


def restore(folder, name, *flags):
    utl("snapshot", "restore", folder / "data", f"--data-dir={folder / name}", *flags)
    return DataDir(folder / name)


def replace(data_dir):
    facts = inspect(data_dir)
    assert placeholder.has_placeholder(facts)
    planned = plan_new_cluster(URLS, "a", "etcd-cluster")
    placeholder.replace_placeholder(facts, placeholder.plan_replacement(facts, planned))


def describe(data_dir):
    facts = inspect(data_dir)
    assert not placeholder.has_placeholder(facts)
    return facts.log.cluster_id, facts.log.member_id, facts.log.snapshot.conf_state, facts.database.roster


@pytest.mark.parametrize("step", [None, "write_snap", "write_log", "sync_directory"])
def test_it_equals_a_restore_with_flags_also_after_an_interruption(tmp_path, monkeypatch, step):
    def interrupt(*arguments):
        raise Interrupted

    serve(tmp_path, "key")
    plain = restore(tmp_path, "plain")
    if step:
        with monkeypatch.context() as patch, pytest.raises(Interrupted):
            patch.setattr(placeholder, step, interrupt)
            replace(plain)

    replace(plain)

    assert describe(plain) == describe(restore(tmp_path, "named", *FLAGS))
