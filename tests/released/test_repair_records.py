"""A member acts on each kind of `self-repair.json` that a release has left."""

import json
import os
import shutil

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import silent_logger
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.record import RecordFile
from etcdkit.server.upgrade.steps import upgrade
from tests.released.repair_records import CALLS, DETAILS
from tests.released.stored_data import auto_joined, connect, read_cluster_state
from tests.support.faults.repairs import count_repairs
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)

# A kind without details has the same file in each release.
RECORDS = [(release, kind) for release, details in DETAILS.items() for kind in details or CALLS]


@pytest.mark.parametrize(("release", "kind"), RECORDS)
def test_the_member_serves_after_one_repair(archives, tmp_path, release, kind):
    archives.copy(f"{release}-repairs", tmp_path)
    expected = json.loads((tmp_path / "expected.json").read_text())
    files = tmp_path / "m3.etcd/member"
    shutil.copytree(tmp_path / kind, files, dirs_exist_ok=True)
    upgrade(DataDir(files.parent), silent_logger())
    for name, value in DETAILS[release].get(kind, {}).items():
        assert getattr(RecordFile(files).load(), name) == value
    os.utime(files / "snap/db", ns=(expected["mtime"], expected["mtime"]))  # the archive rounds it

    with auto_joined(ours_binary("etcd"), tmp_path, tmp_path) as members:
        member = members[2]
        assert wait_until(lambda: read_cluster_state(member), ignoring=EtcdError) == expected["state"]
        assert count_repairs(member) == 1
        with connect(member) as client:
            has_new_id = client.maintenance.status().header.member_id != expected["id"]
        assert has_new_id == (kind in ("lost", "replaced"))
        if kind in ("unchecked", "corrupt", "differs"):
            member.wait_logged("the peers confirm the new store")
