"""`etcdctl doctor` beside a learner that is meant to stay one. test_doctor.py has the advice for other learners."""

import json
import re
import shlex
import shutil
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from etcdkit.testing import EtcdServer
from etcdkit.throwaway.ports import free_port
from etcdkit.throwaway.target import Target
from tests.e2e.doctor.reports import PATIENT, ctl_at, is_complete, mend, only, report
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow

STANDBY = only("standby")


class Sites:
    """One voter and its standby."""

    def __init__(self, folder, stack, binary):
        self.folder, self._stack, self._binary = folder, stack, binary
        self._ports = {name: {"client_port": free_port(), "peer_port": free_port()} for name in ("a1", "standby")}
        self.peers = {name: f"http://127.0.0.1:{ports['peer_port']}" for name, ports in self._ports.items()}
        self.urls = {name: f"http://127.0.0.1:{ports['client_port']}" for name, ports in self._ports.items()}
        self.target = Target(endpoints=(self.urls["a1"],))
        self.members = {}

    def listing(self, *names):
        return ",".join(f"{name}={self.peers[name]}" for name in names)

    def start(self, name, *listed, state="existing", flags=(), wait=False):
        (self.folder / name).mkdir(exist_ok=True)
        member = start_etcd(
            self.folder / name,
            binary=self._binary,
            name=name,
            data_dir=self.folder / f"{name}.etcd",
            initial_cluster=self.listing(*listed),
            flags=[f"--initial-cluster-state={state}", *flags],
            wait=wait,
            **self._ports[name],
        )
        self.members[name] = self._stack.enter_context(member)
        return member

    def add_standby(self, *flags):
        command = ["member", "add", "standby", f"--peer-urls={self.peers['standby']}", *flags, PATIENT]
        wait_until(lambda: ctl_at(self.target, *command).returncode == 0, "the addition")
        self.start_standby()

    def start_standby(self):
        shutil.rmtree(self.folder / "standby.etcd", ignore_errors=True)
        self.start("standby", "a1", "standby")
        wait_until(lambda: self.urls["standby"] in ctl_at(self.target, "member", "list").stdout, "the standby's start")

    def move_standby(self, url):
        command = ["member", "update", self.find_standby_id(), f"--peer-urls={url}", PATIENT]
        assert ctl_at(self.target, *command).returncode == 0

    def find_standby_id(self):
        return re.findall(r"(\w+), started, standby", ctl_at(self.target, "member", "list", PATIENT).stdout)[0]

    def cut_link(self):
        """Each side dials the other. So the voter gets a wrong URL, and listens at another port."""
        self.move_standby(f"http://127.0.0.1:{free_port()}")
        self.members["a1"].stop()
        self.start("a1", "a1", flags=[f"--listen-peer-urls=http://127.0.0.1:{free_port()}"], wait=True)

    def restore_voter(self):
        self.members["a1"].stop()
        old = (self.folder / "a1.etcd").rename(self.folder / "a1.old")
        flags = [f"--data-dir={self.folder}/a1.etcd", "--name=a1", f"--initial-cluster={self.listing('a1')}"]
        flags += [f"--initial-advertise-peer-urls={self.peers['a1']}", "--initial-cluster-token=restored"]
        subprocess.run([ours_binary("etcdutl"), "snapshot", "restore", old, *flags], check=True)
        self.start("a1", "a1", wait=True)


@pytest.fixture
def sites(tmp_path, request):
    version = getattr(request, "param", "ours")
    with ExitStack() as stack:
        made = Sites(tmp_path, stack, ours_binary("etcd") if version == "ours" else go_etcd(version) / "etcd")
        made.start("a1", "a1", state="new", wait=True)
        made.add_standby("--learner")
        yield made


def wait_for_no_lag(target):
    report(target, [], STANDBY, until=lambda found: found["standby_lag"] == 0 and is_complete(found))


@pytest.mark.parametrize("sites", ["ours", "3.7.5"], indirect=True)
def test_commands_for_the_cluster_work_beside_a_standby_with_a_password(sites):
    for command in ("user add root:secret", "user grant-role root root", "auth enable"):
        assert ctl_at(sites.target, *command.split(), PATIENT).returncode == 0
    root, standby = replace(sites.target, user="root", password="secret"), sites.urls["standby"]
    wait_for_no_lag(root)
    both = replace(root, endpoints=tuple(sites.urls.values()))
    assert "Lag of the standby, in entries: 0." in ctl_at(both, "doctor", STANDBY, "--command-timeout=1h").stdout

    done = ctl_at(root, "endpoint", "health", "--cluster", "-w", "json", PATIENT)
    health = {each["endpoint"]: each["health"] for each in json.loads(done.stdout)}
    assert (done.returncode, health) == (0, dict.fromkeys(sites.urls.values(), True))
    for command in (["endpoint", "hashkv"], ["defrag"]):
        done = ctl_at(root, *command, "--cluster", PATIENT)
        assert done.returncode == 0 and sites.urls["a1"] in done.stdout
        assert f"Skipped etcd member[{standby}]" in done.stderr


def test_a_standby_that_gets_no_entries_is_found_until_it_follows_again(sites):
    wait_for_no_lag(sites.target)
    sites.cut_link()
    for number in range(3):
        assert ctl_at(sites.target, "put", f"key{number}", "value", PATIENT).returncode == 0
    # On a busy machine, the short timeout may also hit the voter.
    found = report(sites.target, ["standby"], STANDBY, "--command-timeout=1s", until=lambda found: found["standby_lag"])
    assert "does not follow" in found["standby"]["text"] and found["standby_lag"] >= 3

    def is_unhealthy():
        done = ctl_at(sites.target, "endpoint", "health", "--cluster", "--command-timeout=1s")
        return done.returncode == 1 and f"{sites.urls['standby']} is unhealthy" in done.stderr

    wait_until(is_unhealthy)

    sites.move_standby(sites.peers["standby"])
    wait_for_no_lag(sites.target)


def test_a_restore_of_the_first_site_fails_the_doctor_until_the_standby_is_added_again(sites):
    sites.restore_voter()
    both = Target(endpoints=tuple(sites.urls.values()))
    found = report(both, ["standby"], STANDBY)
    assert f"{sites.urls['standby']} is no member" in found["standby"]["text"] and found["standby_lag"] is None

    sites.members["a1"].stop()
    sites.start("a1", "a1", "standby", wait=True)
    finding = report(sites.target, ["standby"], STANDBY)["standby"]
    assert "--initial-cluster of a1 lists it" in finding["text"]

    sites.members["standby"].stop()
    mend(sites, {"command": finding["command"].replace("PEER_URL", sites.peers["standby"])})
    sites.start_standby()
    wait_for_no_lag(both)


def test_a_standby_that_votes_fails_the_doctor_and_the_advice_makes_it_a_learner(sites):
    standby_id = sites.find_standby_id()
    wait_until(lambda: ctl_at(sites.target, "member", "promote", standby_id, PATIENT).returncode == 0, "the promotion")
    found = report(sites.target, ["standby"], STANDBY)
    assert "is a voter" in found["standby"]["text"] and found["standby_lag"] is None

    command = found["standby"]["command"].replace("PEER_URL", sites.peers["standby"])
    wait_until(lambda: mend(sites, {"command": command}, check=False), "the replacement", pause_seconds=0.5)
    sites.members["standby"].stop()
    sites.start_standby()
    wait_for_no_lag(sites.target)


def test_the_advice_after_a_lost_disk_keeps_the_standby_a_learner(sites):
    wait_for_no_lag(sites.target)
    sites.members["standby"].kill()
    shutil.rmtree(sites.folder / "standby.etcd")
    member = sites.start("standby", "a1", "standby")
    member.wait_logged("To replace this member")
    member.stop()
    *_, remove, add = re.findall(r"`etcdctl (member [^`]*)`", member.log_path.read_text())
    for command in (remove, add):
        assert ctl_at(sites.target, *shlex.split(command), PATIENT).returncode == 0
    sites.start_standby()
    wait_for_no_lag(sites.target)


def test_a_single_voter_is_not_told_to_promote_its_standby(tmp_path):
    port = free_port()
    with EtcdServer() as server:
        done = ctl_at(server, "member", "add", "standby", "--learner", f"--peer-urls=http://127.0.0.1:{port}", PATIENT)
        with start_etcd(
            tmp_path,
            binary=ours_binary("etcd"),
            name="standby",
            peer_port=port,
            initial_cluster=done.stdout.split('ETCD_INITIAL_CLUSTER="')[1].split('"')[0],
            flags=["--initial-cluster-state=existing"],
            wait=False,
        ):
            report(server, [], only("members", "lag"), until=is_complete)
            found = report(server, ["quorum"], only("quorum", "members", "learners"), until=is_complete)
            assert "promote" not in found["quorum"]["command"]
        assert "standby does not answer" in str(report(server, ["members"], only("members")))
