"""Wrong settings: programs read the names of arguments, and the commands print flags."""

import pytest

from etcdkit import admin
from etcdkit.cli.common.exits import command_text


def restore(**settings):
    admin.restore("none.db", "none.etcd", admin.RestoreSettings(**settings))


@pytest.mark.parametrize(
    ("function", "settings", "argument", "flag"),
    [
        (restore, {"initial_cluster": "default=http://127.0.0.1:1"}, "initial_cluster has", "--initial-cluster has"),
        (restore, {"name": "other"}, "local name", "local name"),
        (restore, {"bump_revision": -1}, "bump_revision", "negative"),
        (restore, {"bump_revision": 1e9}, "bump_revision", "integer"),
        (admin.PointInTime, {"revision": -1}, "point.revision", "--revision"),
        (admin.PointInTime, {"at": "noon"}, "`at` must be a datetime", "datetime"),
        (admin.BackupSettings, {"keep": -1}, "full_every and keep", "--full-every and --keep"),
    ],
)
def test_a_wrong_setting(function, settings, argument, flag):
    with pytest.raises(ValueError, match=argument) as raised:
        function(**settings)
    assert "--" not in str(raised.value) and flag in command_text(raised.value)
    assert function is not restore or isinstance(raised.value, admin.AdminError), "earlier releases raised that"


def test_a_path_that_looks_like_a_flag_stays(tmp_path):
    (tmp_path / "--at" / "member").mkdir(parents=True)
    with pytest.raises(admin.AdminError, match='^data_dir ".*/--at" not empty'):
        admin.restore("none.db", tmp_path / "--at")


def test_dir_lists_what_is_loaded_at_first_use():
    assert {"restore", "RestoreReport", "usage"} <= set(dir(admin))
