"""Tools that run as another user than the member."""

import subprocess

import pytest

from etcdkit.admin.archive.verify import verify_archive
from etcdkit.cli.etcdutl.main import run as etcdutl
from tests.support.harness import start_etcd
from tests.support.other_user import USER, needs_root
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow


@needs_root
def test_root_keeps_the_owner_of_a_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    start_etcd(tmp_path, binary=ours_binary("etcd")).stop()
    subprocess.run(f"mkdir restored exported copy; chown -R {USER}:{USER + 1} *", shell=True, check=True)

    for line in (
        "defrag --data-dir default.etcd",
        "snapshot restore default.etcd --data-dir restored --wal-dir log",
        "defrag --data-dir restored",
        "export-data-dir exported --data-dir default.etcd",
        "migrate --data-dir exported --target-version 3.6",
        "backup --data-dir default.etcd --backup-dir copy",
    ):
        assert etcdutl(line.split()) == 0
        assert {(path.stat().st_uid, path.stat().st_gid) for path in tmp_path.rglob("*")} == {(USER, USER + 1)}, line


@needs_root
@pytest.mark.parametrize("linked", ["snap", "snap/db"])
@pytest.mark.parametrize("is_upstream", [False, True])
def test_root_keeps_the_owner_behind_a_link_and_gives_nothing_else_away(tmp_path, linked, is_upstream):
    start_etcd(tmp_path, binary=reference_binary("etcd") if is_upstream else ours_binary("etcd")).stop()
    data = tmp_path / "default.etcd"
    link, volume = data / "member" / linked, tmp_path / "volume"
    volume.mkdir()
    link.symlink_to(link.rename(volume / link.name))
    subprocess.run(["chown", "-R", f"{USER}:{USER}", data, volume], check=True)
    private = (data / "member/snap/db").resolve().with_name("private")
    private.touch()

    for line in ("migrate --target-version=3.6 --force", "defrag"):
        assert etcdutl([*line.split(), f"--data-dir={data}"]) == 0
        assert [path for path in (*data.rglob("*"), *volume.rglob("*")) if path.stat().st_uid == 0] == [private], line


@pytest.mark.needs("namespaces")
def test_a_snapshot_is_saved_into_a_folder_that_cannot_be_listed(tmp_path):
    def save(program, flag):
        # In a user namespace, the mode holds for root, too.
        subprocess.run(["unshare", "-U", ours_binary(program), "snapshot", "save", flag, drop / program], check=True)
        verify_archive(drop / program)

    drop = tmp_path / "drop"
    drop.mkdir(mode=0o300)
    try:
        with start_etcd(tmp_path, binary=ours_binary("etcd")) as server:
            save("etcdctl", f"--endpoints={server.endpoint}")
        save("etcdutl", f"--data-dir={server.data_dir}")
    finally:
        drop.chmod(0o700)
