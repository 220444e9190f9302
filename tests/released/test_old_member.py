"""A start checks its settings before it upgrades a directory."""

import asyncio

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.etcd import Etcd
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.datadir.layout import DataDir
from tests.support.server.members import files_of
from tests.support.server.running_server import make_config

pytestmark = pytest.mark.slow(order=4)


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
