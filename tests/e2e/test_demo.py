"""`etcd demo`, as a user runs it."""

import os
import re
import signal
import subprocess
import time
from contextlib import contextmanager
from urllib.request import ProxyHandler, build_opener

import pytest

from etcdkit import Client, EtcdError
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import remove_member
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow


class Demo:
    def __init__(self, process, output, folder):
        self.process, self.output, self.folder = process, output, folder

    def wait_for(self, pattern):
        wait_until(lambda: re.search(pattern, self.output.read_text()) or self.process.poll() is not None)
        found = re.search(pattern, self.output.read_text())
        assert found, self.output.read_text()
        return found

    @property
    def pids(self):
        """The newest process of each member."""
        return {name: int(pid) for name, pid in re.findall(r"(m\d) .* pid (\d+)", self.output.read_text())}

    @property
    def leaders(self):
        """All so far: a busy machine may cause an election at any time."""
        return re.findall(r"(m\d) is the leader", self.output.read_text())

    def client(self):
        return Client(self.wait_for(r"export ETCDCTL_ENDPOINTS=(\S+)\n")[1], timeout=PATIENCE_SECONDS)

    def assert_ends_without_a_trace(self, number):
        os.killpg(self.process.pid, number)  # as a terminal does
        assert self.process.wait(PATIENCE_SECONDS) == 0, self.output.read_text()
        assert not list(self.folder.iterdir())
        for pid in self.pids.values():
            with pytest.raises(ProcessLookupError):
                os.kill(pid, 0)


@contextmanager
def demo(tmp_path, *words, **variables):
    folder, output = tmp_path / "files", tmp_path / "output"
    folder.mkdir()
    with output.open("w") as file:
        process = subprocess.Popen(
            [ours_binary("etcd"), "demo", *words],
            cwd=folder,
            env=clean_environment({"TMPDIR": str(folder), "ETCD_NAME": "of-another-member", **variables}),
            stdout=file,
            stderr=file,
            start_new_session=True,
        )
    try:
        yield Demo(process, output, folder)
    finally:
        process.kill()
        process.wait()


def without_numbers(text):
    return re.sub(r"\d+", "N", text).splitlines()


def test_the_leader_is_killed_as_in_the_tutorial(tmp_path):
    page = (REPOSITORY / "docs/start/tutorial.md").read_text()
    introduction, events = re.findall(r"```text\n(?:\$ etcd demo\n)?(.*?)```", page, re.DOTALL)
    with demo(tmp_path) as running, running.client() as client:
        dashboard = running.wait_for(r"Dashboard: (\S+)")[1]
        with build_opener(ProxyHandler({})).open(dashboard, timeout=PATIENCE_SECONDS) as response:
            assert b"<html" in response.read()
        wait_until(lambda: client.put("greeting", "hello"), ignoring=EtcdError)

        before = wait_until(lambda: running.leaders)
        leader, killed_at = before[-1], time.monotonic()
        os.kill(running.pids[leader], signal.SIGKILL)
        running.wait_for(f"{leader} was killed")
        wait_until(lambda: running.leaders != before, running.output.read_text)
        running.wait_for(rf"{leader} runs again, with pid \d+")
        assert time.monotonic() - killed_at >= 5
        with Client(running.wait_for(rf"{leader}  (\S+)")[1], timeout=PATIENCE_SECONDS) as restarted:
            assert restarted.get("greeting").text == "hello"

        running.assert_ends_without_a_trace(signal.SIGINT)
    printed = without_numbers(running.output.read_text())
    assert printed[: introduction.count("\n")] == without_numbers(introduction)
    assert set(printed) == set(without_numbers(introduction + events))


def test_its_commands_do_not_reach_the_cluster_of_a_context(tmp_path):
    with demo(tmp_path, "--members=1", ETCDCTL_CONTEXT="production") as running:
        assert running.wait_for(r"In another terminal:\n(.*)\n")[1] == "  unset ETCDCTL_CONTEXT"
        running.assert_ends_without_a_trace(signal.SIGINT)


def test_a_removed_member_is_not_started_again(tmp_path):
    with demo(tmp_path) as running, running.client() as client:
        leader = running.wait_for(r"(m\d) is the leader")[1]
        members = client.rpc.cluster.member_list().members
        follower = [member for member in members if member.name != leader][-1]
        with Client(running.wait_for(rf"{leader}  (\S+)")[1], timeout=PATIENCE_SECONDS) as at_leader:
            remove_member(at_leader.rpc, follower.ID)

        running.wait_for(rf"{follower.name} was removed from the cluster")
        running.assert_ends_without_a_trace(signal.SIGTERM)
    assert "starts again" not in running.output.read_text()


def test_a_terminal_that_closes_during_the_start_leaves_nothing(tmp_path):
    previous = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run under nohup
    try:
        with demo(tmp_path, "--members", "1") as running:
            wait_until(lambda: list(running.folder.glob("etcd-*/m0.log")))
            running.assert_ends_without_a_trace(signal.SIGHUP)
    finally:
        signal.signal(signal.SIGHUP, previous)
    assert list(running.pids) == ["m0"]


@pytest.mark.parametrize("count", ["0", "10", "three"])
def test_a_wrong_number_of_members_is_refused(tmp_path, count):
    with demo(tmp_path, f"--members={count}") as running:
        assert running.process.wait(PATIENCE_SECONDS) == 2
    assert "argument --members: invalid" in running.output.read_text()
