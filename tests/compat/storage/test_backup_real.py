"""Regular backups of a real etcd, and of ours."""

import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from etcdkit.admin.archive.folder import list_archives
from tests.support.etcdctl import ctl
from tests.support.harness import EtcdProcess, free_port, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=5)

UNITS: Final = REPOSITORY / "contrib/systemd"


@pytest.fixture(scope="module", params=["real", "ours"])
def server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    binary = reference_binary("etcd") if request.param == "real" else ours_binary("etcd")
    with start_etcd(tmp_path_factory.mktemp("member"), binary=binary) as running:
        for number in range(3):
            ctl(running.endpoint, "put", f"key-{number}", "value")
        yield running


def metric(folder: Path, name: str) -> float:
    lines = (folder / "etcd_backup.prom").read_text().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"etcd_backup_{name} "))


def test_old_archives_go_when_a_good_new_one_is_there(server: EtcdProcess, tmp_path: Path) -> None:
    folder = tmp_path / "backups"
    # The first endpoint does not answer, so the second one is asked.
    endpoints = f"127.0.0.1:{free_port()},{server.endpoint}"
    for _ in range(3):
        done = ctl(endpoints, "snapshot", "save", "--keep=2", "--command-timeout=2s", str(folder))
        assert done.returncode == 0, done.stderr
    assert "Removed " in done.stdout
    kept = list_archives(folder)
    assert len(kept) == 2 and kept[-1].revision >= 4
    assert metric(folder, "last_attempt_successful") == 1
    real = subprocess.run(
        [str(reference_binary("etcdutl")), "snapshot", "status", str(kept[-1].path)], capture_output=True, check=True
    )
    assert int(real.stdout.split(b", ")[1]) == kept[-1].revision

    failed = ctl(f"127.0.0.1:{free_port()}", "snapshot", "save", "--keep=1", "--command-timeout=1s", str(folder))

    assert failed.returncode != 0
    assert list_archives(folder) == kept, "a failure removes nothing"
    assert metric(folder, "last_attempt_successful") == 0
    assert metric(folder, "newest_revision") == kept[-1].revision


def test_with_every_it_goes_on(server: EtcdProcess, tmp_path: Path) -> None:
    command = [str(ours_binary("etcdctl")), f"--endpoints={server.endpoint}", "snapshot", "save", "--every=10ms"]
    process = subprocess.Popen(
        [*command, "--keep=3", str(tmp_path)], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    )
    assert process.stdout is not None
    try:
        printed = [process.stdout.readline() for _ in range(6)]
    finally:
        process.terminate()
        process.communicate(timeout=PATIENCE_SECONDS)
    assert sum(line.startswith("Snapshot saved at ") for line in printed) >= 4
    assert 3 <= len(list_archives(tmp_path)) <= 4


@pytest.mark.parametrize("binary", [reference_binary("etcd"), ours_binary("etcd")], ids=["real", "ours"])
def test_the_last_member_of_a_lost_majority_gives_a_snapshot(binary: Path, tmp_path: Path) -> None:
    with start_etcd_cluster(tmp_path, 2, binaries=[binary] * 2) as cluster:
        last, lost = cluster.members
        cluster.ctl("put", "key", "value")
        wait_until(lambda: ctl(last.endpoint, "get", "key").stdout == "key\nvalue\n")
        lost.kill()
        wait_until(lambda: "no leader" in ctl(last.endpoint, "endpoint", "status").stdout)

        done = ctl(last.endpoint, "snapshot", "save", f"{tmp_path}/saved")

    assert done.returncode == 0, done.stderr
    assert utl("get", f"{tmp_path}/saved", "key") == "value\n"


@pytest.mark.parametrize("name", ["etcd-backup.service", "etcd-archive.service"])
def test_a_collector_can_reach_the_folder_of_a_unit(name: str) -> None:
    """systemd moves the folder of a dynamic user below one of mode 0700."""
    settings = dict(line.split("=", 1) for line in (UNITS / name).read_text().splitlines() if line[:1].isupper())
    assert "DynamicUser" not in settings and settings["StateDirectoryMode"] == "0755"
    assert f"\nu {settings['User']} " in (UNITS / "etcd-backup.sysusers").read_text()


def test_systemd_takes_the_units(tmp_path: Path) -> None:
    analyze = shutil.which("systemd-analyze")
    if analyze is None:
        pytest.skip("systemd-analyze is not on this machine")
    for name in ("etcd-backup.service", "etcd-backup.timer", "etcd-archive.service"):
        text = (UNITS / name).read_text()
        (tmp_path / name).write_text(text.replace("/opt/etcdkit/bin/etcdctl", str(ours_binary("etcdctl"))))
    command = [analyze, "verify", *map(str, tmp_path.iterdir())]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_the_unit_s_command_makes_an_archive(server: EtcdProcess, tmp_path: Path) -> None:
    lines = (UNITS / "etcd-backup.service").read_text().splitlines()
    program, *words = next(line for line in lines if line.startswith("ExecStart=")).partition("=")[2].split()
    assert program == "/opt/etcdkit/bin/etcdctl"
    done = ctl(server.endpoint, *(word.replace("/var/lib/", f"{tmp_path}/") for word in words))
    assert (done.returncode, len(list_archives(tmp_path / "etcd-backup"))) == (0, 1)


def test_an_archive_is_sound_and_shows_its_keys(server: EtcdProcess, tmp_path: Path) -> None:
    """With history that was compacted, a deletion, leases, users and roles."""
    lease = ctl(server.endpoint, "lease", "grant", "10000").stdout.split()[1]
    for line in (
        f"put leased value --lease={lease}",
        "put gone value",
        "put key-1 other",
        "compaction 4",
        "del gone",
        "role add reader",
        "user add alice:secret",
        "user grant-role alice reader",
        f"snapshot save {tmp_path}/saved",
    ):
        done = ctl(server.endpoint, *line.split())
        assert done.returncode == 0, done.stderr

    verified = json.loads(utl("verify", f"{tmp_path}/saved", "-w", "json"))

    assert (verified["keys"], verified["leases"], verified["users"], verified["roles"]) == (4, 1, 1, 1)
    assert verified["notes"] == [] and verified["compact_revision"] == 4 and verified["members"] == 1
    assert utl("ls", f"{tmp_path}/saved") == ctl(server.endpoint, "get", "", "--prefix", "--keys-only").stdout.replace(
        "\n\n", "\n"
    )
    assert utl("get", f"{tmp_path}/saved", "key-1") == "other\n"


def utl(*words: str) -> str:
    done = subprocess.run([str(ours_binary("etcdutl")), "snapshot", *words], capture_output=True, text=True, check=True)
    return done.stdout
