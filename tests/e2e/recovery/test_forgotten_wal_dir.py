"""A start without the member's --wal-dir is refused, and leaves nothing that would mislead a later one."""

import pytest

from etcdkit.base.invariant import StorageError
from tests.support.event_loop import run
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.member_on_disk import open_member


def test_the_refusal_names_the_flag_and_leaves_no_log(tmp_path):
    flags = [f"--wal-dir={tmp_path / 'wal'}"]
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=flags) as cluster:
        member = cluster.members[0]
        cluster.ctl("put", "k", "v")

        member.restart(flags=[], wait=False)
        assert member.running.process.wait(PATIENCE_SECONDS) == 1
        assert "Check --wal-dir and its volume first" in member.log_path.read_text()
        assert not (member.data_dir / "member/wal").exists()

        member.restart(flags=flags)
        assert cluster.ctl("get", "k").split() == ["k", "v"]


def test_no_log_is_left_if_the_store_cannot_be_opened(tmp_path):
    async def scenario():
        async with open_member(tmp_path / "data", wal_dir=str(tmp_path / "wal")):
            with pytest.raises(StorageError, match="in use by a running member"):
                async with open_member(tmp_path / "data"):
                    pass

    run(scenario())

    assert not (tmp_path / "data/member/wal").exists()
