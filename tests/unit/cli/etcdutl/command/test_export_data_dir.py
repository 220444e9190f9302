"""`export-data-dir`: what it says. Real members on the result: tests/compat/storage/test_export_data_dir_real.py."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl.main import run
from etcdkit.client.rpc import method
from etcdkit.pb.rpc_pb2 import PutRequest
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.unit.cli.etcdutl.member_files import write_member


def test_it_says_how_to_go_on(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_member(tmp_path / "data")
    assert run(["export-data-dir", str(tmp_path / "new"), f"--data-dir={tmp_path / 'data'}"]) == 0
    assert f"Start etcd 3.5 with --data-dir={tmp_path / 'new'}" in capsys.readouterr().out


@pytest.mark.slow
def test_it_warns_while_the_log_lacks_the_commit_of_an_acknowledged_write(tmp_path, capsys):
    with (
        start_etcd_cluster(tmp_path, 2, binaries=[ours_binary("etcd")] * 2) as cluster,
        cluster.client() as client,
    ):
        member, other = cluster.members
        client.call(method.KV_PUT, PutRequest(key=b"last"))
        member.kill()
        other.kill()
        assert run(["export-data-dir", str(tmp_path / "killed"), f"--data-dir={member.data_dir}"]) == 0
        assert "--force-new-cluster" in capsys.readouterr().err
        member.restart(flags=["--force-new-cluster"])
        member.stop()
        assert run(["export-data-dir", str(tmp_path / "stopped"), f"--data-dir={member.data_dir}"]) == 0
        assert not capsys.readouterr().err


def test_a_damaged_log_names_the_command_that_helps(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    [log] = tmp_path.rglob("*.wal")
    with log.open("r+b") as file:
        file.seek(20)
        file.write(b"damage")
    with pytest.raises(Exit, match="is corrupt.*: etcdutl snapshot restore .*data --data-dir .*data.restored"):
        run(["export-data-dir", str(tmp_path / "new"), f"--data-dir={tmp_path / 'data'}"])


def test_the_new_directory_must_be_named(tmp_path: Path) -> None:
    with pytest.raises(Exit, match="requires exactly one argument"):
        run(["export-data-dir", f"--data-dir={tmp_path}"])
