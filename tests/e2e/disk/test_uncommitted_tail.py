"""A leader is killed with large uncommitted puts near the end of a WAL segment. The others go on, and it rejoins them.

ETCDKIT_TAIL_ROUNDS sets the number of rounds; each round's number is its seed. Logs are in ETCDKIT_TAIL_LOGS, if set.
"""

import os
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.storage.wal.directory import FIRST_SEGMENT
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

ROUNDS = int(os.environ.get("ETCDKIT_TAIL_ROUNDS", "1"))
LOGS = os.environ.get("ETCDKIT_TAIL_LOGS")
MB = 1_000_000
VALUE = b"x" * MB
UNCOMMITTED_PUTS = 25


@pytest.fixture
def cluster(tmp_path, seed):
    # With snapshots, a restart may begin to read in the second segment.
    flags = ["--snapshot-count=10"] if seed % 3 == 2 else []
    with start_etcd_cluster(tmp_path, 3, binaries=[ours_binary("etcd")] * 3, flags=flags) as running:
        yield running
    if LOGS:
        for member in running.members:
            shutil.copy(member.log_path, Path(LOGS, f"{seed}-{member.name}.log"))


def call(client, kind, request):
    return wait_until(lambda: client.call(kind, request), kind.path.decode(), ignoring=EtcdError)


def commit_puts(cluster, member, numbers):
    with cluster.client(member) as client:
        for number in numbers:
            call(client, method.KV_PUT, pb.PutRequest(key=b"kept/%d" % number, value=VALUE))


def put_once(member):
    channel = BlockingChannel(member.endpoint)
    try:
        request = pb.PutRequest(key=b"uncommitted", value=VALUE)
        channel.unary(method.KV_PUT.path, request.SerializeToString(), timeout=PATIENCE_SECONDS)
    finally:
        channel.close()


def kill_during_puts(leader, *, offset, delay_seconds):
    """Kill it when its log has reached `offset`. On a busy machine, it may step down and refuse the puts first."""
    path = leader.data_dir / "member/wal" / FIRST_SEGMENT.file_name()
    with path.open("rb") as segment, ThreadPoolExecutor(UNCOMMITTED_PUTS) as pool:
        puts = [pool.submit(put_once, leader) for _ in range(UNCOMMITTED_PUTS)]
        wait_until(lambda: any(os.pread(segment.fileno(), 64, offset)) or puts[-1].done(), pause_seconds=0.0002)
        time.sleep(delay_seconds)
        leader.kill()
    assert all(isinstance(put.exception(), EtcdError) for put in puts)


def read_state(cluster, member):
    with cluster.client(member) as client:
        kept = call(client, method.KV_RANGE, pb.RangeRequest(key=b"kept/", range_end=b"kept0", count_only=True))
        return kept.count, call(client, method.MAINTENANCE_HASH_KV, pb.HashKVRequest()).hash


@pytest.mark.parametrize("seed", range(ROUNDS))
def test_a_killed_leader_starts_before_and_after_its_tail_is_replaced(cluster, seed):
    chance = random.Random(seed)
    # Only 8 MB are proposed at a time. After 59 MB they cross the end of the segment; after 52, the later puts may.
    committed = 52 if seed % 2 else 59
    commit_puts(cluster, cluster.members[0], range(committed))
    leader = wait_until(cluster.leader, ignoring=(LookupError, RuntimeError))
    others = [member for member in cluster.members if member is not leader]
    are_paused = chance.random() < 0.5  # then their sockets still receive a part of the tail

    for member in others:
        if are_paused:
            member.running.pause()
        else:
            member.kill()
    offset = committed * MB + chance.randrange(5 * MB)
    kill_during_puts(leader, offset=offset, delay_seconds=chance.choice([0, 0, 0, 0.005, 0.05, 0.5, 3]))
    for member in others:
        if are_paused:
            member.running.resume()
        else:
            member.start(wait=False)
    total = committed + chance.randint(1, 10)
    commit_puts(cluster, others[0], range(committed, total))

    for _ in range(2):
        leader.start()
        count, checksum = read_state(cluster, leader)
        assert (count, checksum) == read_state(cluster, others[0])
        assert count == total
        leader.kill()
    assert not any(member.count("self-repair:") for member in cluster.members)
