"""No fixed timeout fails on a store that takes minutes to read.

A small store on a throttled disk stands for a large one. All programs have their shipped timeouts.
"""

import os
import random
import subprocess
import time
from contextlib import ExitStack, contextmanager

import pytest

from benchmarks.full_size.objects import send_transactions
from benchmarks.memory_limit import NOT_ENFORCED
from benchmarks.neighbours.throttles import read_ahead, slow_reads
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.faults.repairs import CONFIRMED, INSTALLED, break_store, start_cluster
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.small_disk import MIB

pytestmark = [
    pytest.mark.skipif(not os.environ.get("ETCDKIT_SLOW_STORE"), reason="`make step ARGS=slow-store` runs it"),
    pytest.mark.timeout(1500),
]

READY = "ready to serve client requests"
KEYS = 12_000
VALUE_BYTES = 6_000
PUTS_PER_TXN = 100
READ_BYTES_PER_SECOND = 650_000
# A single read is as quick as on a real disk. Only a pass over the store is slow.
READ_AHEAD_KIB = 16
# The longest of the timeouts in question. One pass over the store takes a quarter longer.
SLOW_SECONDS = 120
STEP_SECONDS_MAX = 600


def make_transaction(first):
    value = random.Random(first).randbytes(VALUE_BYTES)
    request = rpc_pb2.TxnRequest()
    for number in range(first, first + PUTS_PER_TXN):
        request.success.add(request_put=rpc_pb2.PutRequest(key=b"key/%d" % number, value=value))
    return request.SerializeToString()


@pytest.fixture
def cluster(tmp_path):
    flags = ["--snapshot-catchup-entries=10"]  # so a new member needs a snapshot
    flags += ["--reclaim-space-at-percent=0"]  # the volume is there to be slowed down, not to lower the quota
    with start_cluster(tmp_path, flags=flags, steady=True, memory_bytes=1024 * MIB, disk_bytes=1024 * MIB) as cluster:
        assert all(member.memory.is_enforced for member in cluster.members), NOT_ENFORCED
        with BlockingChannel(cluster.leader().endpoint) as channel:
            send_transactions(channel, map(make_transaction, range(0, KEYS, PUTS_PER_TXN)), in_flight=1)
        with ExitStack() as stack:
            for member in cluster.members:
                stack.enter_context(read_ahead(member.data_dir, READ_AHEAD_KIB))
                member.restart()
            yield cluster


@contextmanager
def throttled(*members):
    """The members read their stores from slow disks. The block must have waited for that."""
    with ExitStack() as stack:
        for member in members:
            member.memory.evict_files()
            stack.enter_context(slow_reads(member.running.pid, member.data_dir, READ_BYTES_PER_SECOND))
        began = time.monotonic()
        yield
        seconds = time.monotonic() - began
    print(f"\nit took {seconds:.0f} s")
    assert seconds > SLOW_SECONDS, "the disk was not slow enough to show anything"


def etcdctl(cluster, *arguments):
    command = [ours_binary("etcdctl"), f"--endpoints={cluster.endpoints}", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, env=clean_environment(), timeout=STEP_SECONDS_MAX)
    print(done.stdout, done.stderr)
    return done


def wait_logged(member, text, count=1):
    deadline = time.monotonic() + STEP_SECONDS_MAX
    while member.count(text) < count:
        member.check_alive()
        assert time.monotonic() < deadline, member.running.log_tail()
        time.sleep(1)


def count_keys(cluster, member):
    with cluster.client(member) as client:
        return wait_until(lambda: client.kv.get(b"key/", prefix=True, count_only=True), ignoring=EtcdError).count


def test_a_backup_is_saved_at_the_first_attempt(cluster, tmp_path):
    with throttled(*cluster.members):
        done = etcdctl(cluster, "snapshot", "save", "--keep=1", tmp_path / "backups")

    assert done.returncode == 0 and "retrying" not in done.stderr
    [backup] = (tmp_path / "backups").glob("*.db")
    assert backup.stat().st_size > KEYS * VALUE_BYTES


def test_doctor_compares_the_hashes(cluster):
    with throttled(*cluster.members):
        done = etcdctl(cluster, "doctor")

    assert done.returncode in (0, 1) and "hash" not in done.stdout + done.stderr


def test_a_rolling_defragmentation_waits_for_a_slow_member(cluster):
    with throttled(cluster.members[1]):
        done = etcdctl(cluster, "defrag", "--cluster", "--rolling")

    assert done.returncode == 0 and done.stdout.count("Finished defragmenting") == 3


def test_a_new_member_needs_one_snapshot(cluster):
    founders = cluster.members[:]
    with throttled(*founders):
        new = cluster.add_member(binary=ours_binary("etcd"), start=False)
        new.start(wait=False)
        wait_logged(new, "applied snapshot")

    assert count_keys(cluster, new) == KEYS
    assert sum(member.count("sending merged snapshot") for member in founders) == 1


def test_a_self_repair_waits_for_its_witnesses_and_its_donor(cluster):
    broken, *healthy = cluster.members
    break_store(broken)
    with throttled(*healthy):
        broken.start(wait=False)
        wait_logged(broken, INSTALLED)
        wait_logged(broken, CONFIRMED)

    assert count_keys(cluster, broken) == KEYS
    assert broken.count("self-repair: asking for a snapshot") == 1
    assert not broken.count("failed hash kv request") and not broken.count("too few members confirm")


def test_a_start_logs_its_progress_and_does_not_give_up(cluster):
    member = cluster.members[0]
    member.stop()
    starts = member.count(READY)
    member.start(wait=False)
    with throttled(member):
        wait_logged(member, READY, starts + 1)

    assert member.count("still starting") >= SLOW_SECONDS // 20
    assert count_keys(cluster, member) == KEYS
