"""A follower catches up from a snapshot of 130 MB, under writes, while other processes keep all cores busy.

It may be slow, but it must not start over. ETCDKIT_RIVALS sets the busy processes per core.
"""

import os
import subprocess
import time
from contextlib import ExitStack, contextmanager

import pytest

from etcdkit.base.errors import EtcdError
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

RIVALS_PER_CORE = int(os.environ.get("ETCDKIT_RIVALS", "0"))
KEYS, VALUE_BYTES = 1300, 100_000
# The log is so short that the follower needs another snapshot unless the leader keeps entries for it.
SHORT_LOG = ("--snapshot-count=20", "--experimental-snapshot-catchup-entries=10")
# A new leader would have to send a snapshot of its own.
NO_ELECTIONS = ("--election-timeout=5000",)


@contextmanager
def busy_cores():
    with ExitStack() as stack:
        for _ in range(RIVALS_PER_CORE * len(os.sched_getaffinity(0))):
            # It also exits if the test is killed.
            rival = stack.enter_context(subprocess.Popen(["sh", "-c", f"while kill -0 {os.getpid()}; do :; done"]))
            stack.callback(rival.kill)
        yield


@pytest.mark.skipif(not RIVALS_PER_CORE, reason="it takes all cores: `make step ARGS=busy-catch-up` runs it")
def test_a_starved_follower_needs_only_one_snapshot(tmp_path):
    ours = [ours_binary("etcd")] * 3
    with start_etcd_cluster(tmp_path, 3, binaries=ours, flags=SHORT_LOG + NO_ELECTIONS) as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        follower.stop()
        with cluster.client(leader) as writer, cluster.client(follower) as reader:
            for number in range(KEYS):
                writer.kv.put(b"large/%d" % number, os.urandom(VALUE_BYTES))

            def has_caught_up():
                writer.kv.put(b"small", b"")
                return follower.count("ready to serve client requests") == 2

            with busy_cores():
                began = time.monotonic()
                follower.start(wait=False)
                wait_until(has_caught_up, follower.running.log_tail, ignoring=EtcdError, needs=follower.running.process)
                print(f"caught up in {time.monotonic() - began:.0f} s")
            assert reader.kv.get(b"large/0").kvs == writer.kv.get(b"large/0").kvs

        assert follower.count("receiving database snapshot") == 1
