"""Long-running commands of etcdctl report an outage, instead of waiting silently."""

import socket
import subprocess
from contextlib import ExitStack

import pytest

from tests.ours import ours_binary
from tests.patience import PATIENCE_SECONDS, wait_until
from tests.reference import clean_environment
from tests.reference_cluster import start_reference_cluster

INTERRUPTED = b"watch is interrupted (etcdserver: no leader); retrying\n"
RESUMED = b"watch has resumed\n"


def start_watch(stack, member, *words):
    command = [ours_binary("etcdctl"), f"--endpoints={member.endpoint}", "watch", *words]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    process = stack.enter_context(subprocess.Popen(command, env=clean_environment(), bufsize=0, **pipes))
    stack.callback(process.kill)
    return process


def read_event(watch):
    return b"".join(watch.stdout.readline() for _ in range(3))


def test_a_watch_says_once_that_there_is_no_leader_and_goes_on(tmp_path):
    with start_reference_cluster(tmp_path, 2, binaries=[ours_binary("etcd")] * 2) as cluster, ExitStack() as stack:
        near, far = cluster.members
        cluster.ctl("put", "key", "before")
        early = start_watch(stack, near, "key", "--rev=1")
        assert read_event(early) == b"PUT\nkey\nbefore\n"

        far.kill()
        assert early.stderr.readline() == INTERRUPTED
        late = start_watch(stack, near, "--interactive")
        late.stdin.write(b"watch key --rev=3\n")
        assert late.stderr.readline() == INTERRUPTED
        far.start()
        wait_until(lambda: cluster.ctl("put", "key", "after"), ignoring=RuntimeError)

        for watch in early, late:
            assert watch.stderr.readline() == RESUMED
            assert read_event(watch) == b"PUT\nkey\nafter\n"


@pytest.mark.parametrize("is_hung", [False, True])
def test_snapshot_save_waits_for_its_member_only_as_long_as_it_is_told(tmp_path, is_hung):
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        if is_hung:
            port.listen()
        flags = [f"--endpoints=127.0.0.1:{port.getsockname()[1]}", "--command-timeout=200ms", "--keepalive-time=0"]
        command = [ours_binary("etcdctl"), *flags, "snapshot", "save", tmp_path / "copy.db"]

        done = subprocess.run(command, env=clean_environment(), capture_output=True, timeout=PATIENCE_SECONDS)

    assert done.returncode == 5 and b"deadline exceeded" in done.stderr
    assert list(tmp_path.iterdir()) == []
