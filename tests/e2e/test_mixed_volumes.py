"""With --wal-dir, a member has two volumes. It refuses a log that does not belong to its data directory."""

import shutil

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.server.bootstrap.from_snapshot import restore
from tests.ours import ours_binary
from tests.patience import PATIENCE_SECONDS
from tests.reference_cluster import start_reference_cluster
from tests.unit.event_loop import run
from tests.unit.server.member_on_disk import IDENTITY, open_member


async def live(data_dir, wal_dir, puts=0):
    async with open_member(data_dir, wal_dir=str(wal_dir)) as member:
        if puts:
            await member.elect()
            await member.put(puts)


def test_the_log_of_a_restored_member_is_refused_without_its_data(tmp_path):
    source, wal_dir = tmp_path / "source", tmp_path / "wal"
    run(live(source, source / "member/wal", puts=1))
    restore(source, IDENTITY.new_cluster(), data_dir=tmp_path / "data", wal_dir=wal_dir, check_hash=False)

    with pytest.raises(StorageError, match="log of a restored member.*Check --data-dir"):
        run(live(tmp_path / "empty", wal_dir))
    run(live(tmp_path / "data", wal_dir))


def test_a_store_is_refused_if_the_log_has_its_last_entry_in_another_term(tmp_path):
    run(live(tmp_path / "old", tmp_path / "old-wal", puts=5))
    for puts in (1, 9):
        run(live(tmp_path / "new", tmp_path / "new-wal", puts))

    with pytest.raises(StorageError, match="of term 2, which the log lacks"):
        run(live(tmp_path / "old", tmp_path / "new-wal"))
    run(live(tmp_path / "old", tmp_path / "old-wal"))


def test_auto_join_refuses_the_log_of_another_cluster(tmp_path):
    wal_dir = tmp_path / "wal"
    flags = ["--auto-join", f"--wal-dir={wal_dir}"]
    with start_reference_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=flags) as cluster:
        member = cluster.members[0]
        member.stop()
        old = member.data_dir.rename(tmp_path / "old")
        shutil.rmtree(wal_dir)
        member.restart(flags=flags)
        member.stop()
        shutil.rmtree(member.data_dir)
        old.rename(member.data_dir)

        member.restart(flags=flags, wait=False)

        assert member.running.process.wait(PATIENCE_SECONDS) == 1
        assert "but the log is of cluster" in member.log_path.read_text()
