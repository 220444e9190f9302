"""With --wal-dir, a member has two volumes. It refuses a log that does not belong to its data directory."""

import shutil

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.embed import open_server
from etcdkit.server.bootstrap.from_snapshot import plan_restore, write_restore
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from tests.support.event_loop import run
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.member_on_disk import IDENTITY, open_member

pytestmark = pytest.mark.slow


async def live(data_dir, wal_dir, puts=0):
    async with open_member(data_dir, wal_dir=str(wal_dir)) as member:
        if puts:
            await member.elect()
            await member.put(puts)


def test_the_log_of_a_restored_member_is_refused_without_its_data(tmp_path):
    source, wal_dir = tmp_path / "source", tmp_path / "wal"
    run(live(source, source / "member/wal", puts=1))
    with plan_restore(source, DataDir(tmp_path / "data", wal_dir), check_hash=False) as plan:
        write_restore(plan, IDENTITY.new_cluster())

    with pytest.raises(StorageError, match="log of a restored member.*Check --data-dir"):
        run(live(tmp_path / "empty", wal_dir))
    run(live(tmp_path / "data", wal_dir))


def test_a_store_is_refused_if_the_log_has_its_last_entry_in_another_term(tmp_path):
    run(live(tmp_path / "old", tmp_path / "old-wal", puts=5))
    for puts in (1, 9):
        run(live(tmp_path / "new", tmp_path / "new-wal", puts))

    (tmp_path / "new-wal/store-id").unlink()

    with pytest.raises(StorageError, match="of term 2, which the log lacks"):
        run(live(tmp_path / "old", tmp_path / "new-wal"))
    run(live(tmp_path / "old", tmp_path / "old-wal"))


def test_auto_join_refuses_the_log_of_another_cluster(tmp_path):
    wal_dir = tmp_path / "wal"
    flags = ["--auto-join", f"--wal-dir={wal_dir}"]
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=flags) as cluster:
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


def test_a_missing_log_is_refused_before_anything_is_created(tmp_path):
    run(live(tmp_path / "data", tmp_path / "wal", puts=1))

    with pytest.raises(StorageError, match="has no log. Check --wal-dir"):
        run(live(tmp_path / "data", tmp_path / "mount/wal"))

    assert not (tmp_path / "mount").exists()


@pytest.mark.parametrize("step", ["recover", "settle_version", "open_backend"])
def test_a_volume_that_arrives_during_a_start_keeps_its_files(tmp_path, monkeypatch, step):
    volume, point, original = tmp_path / "volume", tmp_path / "point", getattr(open_server, step)
    run(live(volume / "data", volume / "wal", puts=3))
    before = set(volume.rglob("*"))

    def mount_first(*arguments, **options):
        point.mkdir(exist_ok=True)
        point.rename(tmp_path / "hidden")
        point.symlink_to(volume)
        return original(*arguments, **options)

    monkeypatch.setattr(open_server, step, mount_first)
    with pytest.raises(StorageError):
        run(live(point / "data", point / "wal"))
    monkeypatch.undo()

    assert set(volume.rglob("*")) == before
    run(live(point / "data", point / "wal", puts=1))


def test_a_refused_migration_leaves_the_directory_to_upstream(tmp_path):
    source, data = tmp_path / "source", tmp_path / "data"
    run(live(source, source / "member/wal", puts=5))
    export_data_dir(DataDir(source), data)
    run(live(tmp_path / "other", tmp_path / "short-wal"))
    (tmp_path / "short-wal/store-id").unlink()
    before = set(data.rglob("*"))

    with pytest.raises(StorageError, match="but the log ends at"):
        run(live(data, tmp_path / "short-wal"))

    assert set(data.rglob("*")) == before
