"""A directory that an earlier release still uses, or will use again, stays usable for it."""

import asyncio
import subprocess

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.etcd import Etcd
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import rewriting_database
from tests.support.harness import start_etcd
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_client
from tests.support.server.members import files_of
from tests.support.server.running_server import make_config

pytestmark = pytest.mark.slow(order=4)


def test_offline_commands_and_an_old_member_with_a_wal_dir_exclude_each_other(tmp_path):
    data = tmp_path / "default.etcd"

    def start(**more):
        return start_etcd(tmp_path, binary=released_etcd("0.4.1"), flags=[f"--wal-dir={tmp_path}/wal"], **more)

    def etcdutl(*words):
        command = [ours_binary("etcdutl"), *words, "--timeout=100ms", f"--data-dir={data}"]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    with start() as member, patient_client([member.endpoint]) as client:
        for refused in (etcdutl("defrag"), etcdutl("migrate", "--target-version=3.6", "--force")):
            assert refused.returncode and "running member" in refused.stderr
        client.kv.put(b"key", b"kept")
    with rewriting_database(DataDir(data)), start(wait=False) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 1

    assert etcdutl("defrag").returncode == 0
    with start() as member, patient_client([member.endpoint]) as client:
        assert client.kv.get(b"key").kvs[0].value == b"kept"


async def start_and_stop(folder, **settings):
    any_port = ("http://127.0.0.1:0",)
    etcd = Etcd(
        make_config(folder, listen_client_urls=any_port, listen_peer_urls=any_port, **settings), silent_logger()
    )
    await etcd.start()
    await etcd.stop()


def test_a_start_that_is_refused_for_a_setting_does_not_move_the_store(archives, tmp_path):
    data = DataDir(archives.copy("etcdkit-0.4.0", tmp_path, "stopped.etcd").rename(tmp_path / "data"))
    before = files_of(data.path)

    for setting in (
        {"audit_log": str(tmp_path)},
        {"audit_log": str(data.member)},
        {"client_limit_exempt": ("10.0.0.0/33",)},
        {"auth_token": "jwt,sign-method=none"},
        {"auto_compaction_retention": "soon"},
    ):
        with pytest.raises(StartError):
            asyncio.run(start_and_stop(tmp_path, **setting))
        assert files_of(data.path) == before, setting


def test_the_early_check_allows_an_audit_log_beside_a_new_wal(tmp_path):
    asyncio.run(start_and_stop(tmp_path, wal_dir=f"{tmp_path}/wal", audit_log=f"{tmp_path}/wal/audit.log"))

    assert (tmp_path / "wal/audit.log").exists()
