"""contrib's unit: systemd takes it, and what it starts tells systemd when it serves."""

import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from benchmarks.postgresql import NAMESPACE, as_a_user
from tests.support.harness import clean_environment, start_etcd
from tests.support.hosts.installed import UNIT, loopback, read_unit, read_variables, started
from tests.support.ours import ours_binary
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=4)

# Where the unit expects the program, and its state: here they are elsewhere.
PROGRAM, STATE = "/opt/etcdkit/bin/etcd", "/var/lib/etcd"


def test_systemd_takes_the_unit(tmp_path: Path) -> None:
    analyze = shutil.which("systemd-analyze")
    if analyze is None:
        pytest.skip("systemd-analyze is not on this machine")
    unit = tmp_path / UNIT.name
    unit.write_text(UNIT.read_text().replace(PROGRAM, str(ours_binary("etcd"))))
    done = subprocess.run([analyze, "verify", str(unit)], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_the_unit_allows_a_long_start_and_the_audit_log_of_the_manual():
    service = read_unit()

    assert service["TimeoutStartSec"] == "infinity"
    assert f"--audit-log /var/log/{service['LogsDirectory']}/" in (REPOSITORY / "docs/operate/traffic.md").read_text()


def test_what_the_unit_starts_tells_when_it_serves(tmp_path: Path) -> None:
    service = read_unit()
    assert service["ExecStart"] == PROGRAM and service["StateDirectory"] == Path(STATE).name
    assert service["Type"] == "notify"
    variables = loopback(read_variables(service["Environment"].replace(STATE, str(tmp_path / "state"))))
    etcd = str(ours_binary("etcd"))

    with started([*(as_a_user(etcd, by=(NAMESPACE,)) or []), etcd], clean_environment(variables), tmp_path):
        endpoint = variables["ETCD_LISTEN_CLIENT_URLS"]
        ctl = [str(reference_binary("etcdctl")), f"--endpoints={endpoint}", "put", "key", "value"]
        assert subprocess.run(ctl, capture_output=True, env=clean_environment(), check=True).stdout == b"OK\n"
    assert (tmp_path / "state/default.etcd/member").is_dir()


@pytest.mark.parametrize(
    ("members", "config_file", "found"),
    [
        ([], "", ""),
        (["etcd/before-restore"], "", ""),
        (["etcd/default.etcd", "etcd/default", "private/etcd/default.etcd"], "", ""),
        (["etcd"], "etcd.yml", ""),
        (["etcd"], "", "etcd/member"),
        (["etcd/default"], "", "etcd/default/member"),
        (["private/etcd/default.etcd"], "", "private/etcd"),
        (["private/etcd/mine"], "etcd.yml", "private/etcd"),
        (["private/etcdpy"], "", "private/etcdpy"),
    ],
)
def test_the_unit_does_not_start_empty_beside_older_data(tmp_path, members, config_file, found):
    for folder in members:
        (tmp_path / folder / "member/wal").mkdir(parents=True)

    done = check_before_start(tmp_path, config_file)

    assert done.returncode == (1 if found else 0)
    assert not found or f"found {tmp_path}/{found}. " in done.stdout


def test_the_unit_takes_over_no_data_that_a_purge_would_delete(tmp_path):
    script, data_dir = tmp_path / "dpkg/info/etcd-server.postrm", tmp_path / "etcd/default.etcd"
    script.parent.mkdir(parents=True)
    purge = f"rm -rf {tmp_path}/etcd || true"
    start_etcd(tmp_path, binary=reference_binary("etcd"), data_dir=data_dir).stop()

    script.write_text(purge)
    refused = check_before_start(tmp_path)
    assert refused.returncode == 1 and f"rm {script}" in refused.stdout

    script.unlink()
    assert check_before_start(tmp_path).returncode == 0

    # A package that is installed later stops no member that has served.
    start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=data_dir).stop()
    script.write_text(purge)
    assert check_before_start(tmp_path).returncode == 0


def check_before_start(var_lib, config_file=""):
    check = read_unit()["ExecStartPre"].removeprefix("+").replace("$$", "$").replace("/var/lib", str(var_lib))
    environment = clean_environment({"ETCD_DATA_DIR": f"{var_lib}/etcd/default.etcd", "ETCD_CONFIG_FILE": config_file})
    return subprocess.run(shlex.split(check), env=environment, capture_output=True, text=True, check=False)
