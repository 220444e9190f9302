"""The checks that a pod of the chart makes before its member starts, on real data directories and members."""

import itertools
import runpy
import subprocess
import sys
from argparse import Namespace

import pytest

from tests.support.certificates import Authority
from tests.support.harness import free_port, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.hosts.helm import CHART
from tests.support.ours import PROGRAMS
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

ETCD = PROGRAMS / "etcd"


@pytest.fixture
def script(monkeypatch):
    monkeypatch.setenv("PATH", str(PROGRAMS), prepend=":")
    names = runpy.run_path(str(CHART / "files/start_member.py"))["main"].__globals__
    names.update(ASK_SECONDS_MAX=PATIENCE_SECONDS, WAIT_SECONDS_MAX=0)
    return Namespace(**names, change=names.update)


def test_only_a_password_that_can_be_set_is_accepted(script, tmp_path):
    file = tmp_path / "password"
    for good in (b"x", b" \xff", b"x" * 72, b"\xef\xbb\xbf" + b"x" * 72 + b"\r\nmore"):
        file.write_bytes(good)
        script.check_password(file)
    for bad in (b"", b"\nx", b"\xef\xbb\xbf\r\n", b"x" * 73, "é".encode() * 37, b"\0"):
        file.write_bytes(bad)
        with pytest.raises(SystemExit, match="Correct the Secret"):
            script.check_password(file)


def test_a_bad_password_stops_only_a_new_cluster(tmp_path):
    def start(*flags):
        paths = [f"--data-dir={tmp_path}/etcd", f"--auto-join-password-file={tmp_path}/password"]
        command = [sys.executable, CHART / "files/start_member.py", *paths, *flags, "--version"]
        return subprocess.run(command, env={"PATH": str(PROGRAMS)}, capture_output=True, text=True, check=False)

    (tmp_path / "password").write_text("x" * 80)
    assert "Correct the Secret" in start().stderr
    assert "etcd Version" in start("--initial-cluster-state=existing").stdout
    (tmp_path / "etcd/member/wal").mkdir(parents=True)
    assert "etcd Version" in start().stdout


def test_only_a_founder_keeps_the_initial_password(script, tmp_path, monkeypatch):
    """With it, a member of an open cluster that has been in use would exit."""
    flag, flags = "--initial-root-password-file=password", Namespace(auto_join_password_file="password")

    def start(*arguments, is_founder=False):
        monkeypatch.setattr("sys.argv", ["-c", "--name=a", *arguments])
        return script.choose_arguments(tmp_path / "etcd", flags, is_founder=is_founder)[1:]

    assert start(flag) == []
    assert start(flag, is_founder=True) == [flag]
    assert start(flag) == [flag]  # it may have been killed before authentication was on
    assert start() == []
    assert start(flag) == []  # the cluster may have been open meanwhile
    assert start("--initial-root-password-file=other") == ["--initial-root-password-file=other"]


def test_a_password_can_be_added_to_an_open_release(tmp_path):
    (tmp_path / "password").write_text("secret")
    flags = [f"--{name}-password-file={tmp_path}/password" for name in ("initial-root", "auto-join")]
    wrapper = tmp_path / "pod"
    wrapper.write_text(f'#!/bin/sh\nPATH={PROGRAMS} exec {sys.executable} {CHART}/files/start_member.py "$@"\n')
    wrapper.chmod(0o700)
    with start_etcd_cluster(tmp_path, 1, binaries=[wrapper]) as cluster:
        cluster.ctl("put", "key", "value")

        cluster.members[0].restart(flags=[*flags, "--auto-join-user=root"])

        assert "value" in cluster.ctl("get", "key")  # until the startup probe has run


@pytest.mark.parametrize("folder", ["data", ".", "etcd-0.etcd", "restore-1"])
def test_no_member_starts_empty_beside_other_data(script, tmp_path, capsys, folder):
    for harmless in ("lost+found", "before-restore-1/member/wal", "etcd.old/member/wal", "etcd/member"):
        (tmp_path / harmless).mkdir(parents=True)
    script.check_volume(tmp_path / "etcd")

    (tmp_path / folder / "member/wal").mkdir(parents=True)
    with pytest.raises(SystemExit, match=f"{tmp_path / folder} has data"):
        script.check_volume(tmp_path / "etcd")

    (tmp_path / "etcd/member/wal").mkdir()
    script.check_volume(tmp_path / "etcd")
    assert f"Warning: {tmp_path / folder} has data" in capsys.readouterr().err


def test_a_volume_of_another_cluster_is_refused_until_the_first_member_gives_up_its_own(script, tmp_path):
    port, data_dir = free_port(), tmp_path / "etcd-1.etcd"
    first = f"http://127.0.0.1:{port}"
    flags = Namespace(name="etcd-1", initial_cluster=f"etcd-0={first},etcd-1=http://127.0.0.1:{free_port()}")
    start_etcd(tmp_path, binary=ETCD, name="etcd-1").stop()
    script.check_cluster(data_dir, flags)  # a quorum does not need the first member

    with start_etcd(tmp_path, binary=ETCD, name="etcd-0", peer_port=port):
        script.check_cluster(tmp_path / "empty", flags)
        with pytest.raises(SystemExit, match="delete the claim data-etcd-1"):
            script.check_cluster(data_dir, flags)
    with pytest.raises(SystemExit, match="Start etcd-0"):
        script.check_cluster(data_dir, flags)

    options = {"binary": ETCD, "flags": ["--auto-join"], "data_dir": tmp_path / "new", "wait": False}
    with start_etcd(tmp_path, name="etcd-0", peer_port=port, initial_cluster=flags.initial_cluster, **options):
        wait_until(lambda: script.ask(first, flags))
        script.check_cluster(data_dir, flags)
    script.check_cluster(data_dir, flags)


def test_a_first_member_that_lags_or_is_down_stops_no_member_of_its_cluster(script, tmp_path, capsys):
    script.change(WAIT_SECONDS_MAX=PATIENCE_SECONDS)
    port, data_dir = free_port(), tmp_path / "stopped"
    running, down = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{free_port()}"
    # The same peer URL gives both the same cluster ID.
    start_etcd(tmp_path, binary=ETCD, peer_port=port, data_dir=data_dir).stop()

    with start_etcd(tmp_path, binary=ETCD, name="etcd-1", peer_port=port):
        script.check_cluster(data_dir, Namespace(name="etcd-3", initial_cluster=f"etcd-0={running}"))
        script.check_cluster(data_dir, Namespace(name="etcd-1", initial_cluster=f"etcd-0={down},etcd-2={running}"))

    assert "Waiting" not in capsys.readouterr().err


def test_another_release_at_the_first_members_old_address_stops_no_member(script, tmp_path):
    port, data_dir = free_port(), tmp_path / "etcd-1.etcd"
    flags = Namespace(name="etcd-1", initial_cluster=f"etcd-0=http://127.0.0.1:{port}")
    start_etcd(tmp_path, binary=ETCD, name="etcd-1").stop()

    with start_etcd(tmp_path, binary=ETCD, name="etcd-cart-0", peer_port=port):
        script.check_cluster(data_dir, flags)
    script.check_cluster(data_dir, flags)


def test_only_a_pod_that_has_passed_the_check_restarts_without_waiting(script, tmp_path, monkeypatch, capsys):
    def waits(pod):
        monkeypatch.setenv("POD_UID", pod)
        script.check_cluster(data_dir, flags)
        return "Waiting" in capsys.readouterr().err

    script.change(WAIT_SECONDS_MAX=2, time=Namespace(monotonic=itertools.count().__next__, sleep=lambda _: None))
    port, data_dir = free_port(), tmp_path / "stopped"
    flags = Namespace(name="etcd-1", initial_cluster=f"etcd-0=http://127.0.0.1:{port}")
    assert not waits("founder")
    start_etcd(tmp_path, binary=ETCD, peer_port=port, data_dir=data_dir).stop()
    assert not waits("founder")
    assert waits("")
    assert waits("later")
    assert waits("later")  # a wait without an answer is no check

    with start_etcd(tmp_path, binary=ETCD, name="etcd-0", peer_port=port):
        assert not waits("later")
    assert not waits("later")

    (data_dir / "maybe-replaced").touch()
    with pytest.raises(SystemExit, match="Start etcd-0"):
        waits("later")


def test_a_volume_that_cannot_record_the_check_stops_no_member(script, tmp_path, monkeypatch):
    monkeypatch.setenv("POD_UID", "founder")
    (tmp_path / "checked-by-pod").mkdir()
    flags = Namespace(name="etcd-1", initial_cluster=f"etcd-0=http://127.0.0.1:{free_port()}")
    script.check_cluster(tmp_path / "etcd", flags)
    (tmp_path / "etcd/member/wal").mkdir(parents=True)
    script.check_cluster(tmp_path / "etcd", flags)


@pytest.mark.parametrize("has_two_certificates", [False, True])
def test_the_check_shows_the_certificate_for_outgoing_connections(tmp_path, has_two_certificates):
    port, authority = free_port(), Authority(tmp_path, "ca")
    allowed, trust = authority.issue("peer", common_name="peer"), f"--peer-trusted-ca-file={authority.cert}"
    shown = allowed.flags("peer-")
    demands = [*shown, trust, "--peer-client-cert-auth", "--peer-cert-allowed-cn=peer"]
    if has_two_certificates:
        shown = authority.issue("server").flags("peer-") + allowed.flags("peer-client-")
    flags = ["--name=etcd-1", f"--data-dir={tmp_path}/old", f"--initial-cluster=etcd-0=https://127.0.0.1:{port}"]
    start_etcd(tmp_path, binary=ETCD, data_dir=tmp_path / "old").stop()

    with start_etcd(tmp_path, binary=ETCD, name="etcd-0", peer_port=port, peer_scheme="https", flags=demands):
        command = [sys.executable, CHART / "files/start_member.py", *flags, *shown, trust, "--version"]
        done = subprocess.run(command, env={"PATH": str(PROGRAMS)}, capture_output=True, text=True, check=False)

    assert "delete the claim data-etcd-1" in done.stderr
