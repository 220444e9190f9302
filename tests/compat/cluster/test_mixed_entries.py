"""What only Go members put into the log: ours applies it as they do, lives on after a restart, and hands it on."""

import random
import time
from pathlib import Path

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.compat.storage.logged_requests import NESTED_MAX, REQUESTS, STRANGE, nested_put
from tests.support.compat.both import Client
from tests.support.compat.mixed import (
    OURS,
    PAUSE_SECONDS,
    REAL,
    binary_of,
    move_leader,
    remove_member,
    wait_agreed,
)
from tests.support.harness_cluster import HarnessMember, RunningCluster, start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

# Without the check a change of membership need not wait for five seconds of quiet connections.
FLAGS = ("--strict-reconfig-check=false",)
DEPTHS = (1, 2, 49, 50, 51, 98, 99, 100, 101, NESTED_MAX - 1, NESTED_MAX)


def whole_hash(member: HarnessMember) -> int:
    """CRC of all buckets: users, roles, members, leases, alarms."""
    with BlockingChannel(member.endpoint) as channel:
        answer = channel.unary(b"/etcdserverpb.Maintenance/Hash", b"", timeout=PATIENCE_SECONDS)
    return int(pb.HashResponse.FromString(answer).hash)


def wait_same(cluster: RunningCluster) -> None:
    """Wait until all stores are the same in every bucket; what a member publishes of itself may be late."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        wait_agreed(cluster.members)
        hashes = {member.name: whole_hash(member) for member in cluster.members}
        if len(set(hashes.values())) == 1:
            return
        assert time.monotonic() < deadline, f"stores differ: {hashes}"
        time.sleep(PAUSE_SECONDS)


@pytest.mark.parametrize("leads", [REAL, OURS])
def test_entries_that_only_go_writes(tmp_path: Path, leads: str) -> None:
    """All are sent to a real member: it writes them itself, or forwards what it made of them to a leader of ours."""
    rng = random.Random(4)
    binaries = {REAL: go_etcd("3.5.37") / "etcd", OURS: binary_of(OURS)}  # Hash of 3.5.1 lacks the client URLs
    with start_etcd_cluster(
        tmp_path, 3, binaries=[binaries[kind] for kind in (REAL, OURS, REAL)], flags=FLAGS
    ) as cluster:
        real, ours, _ = cluster.members
        move_leader(cluster, ours if leads == OURS else real)
        wait_same(cluster)
        with Client(real.endpoint) as client:
            for depth in DEPTHS:
                assert client.status("KV/Txn", nested_put(depth)) == (0, ""), depth
            for method, request in REQUESTS:
                client.status(method, request.SerializeToString())
            for _ in range(30):
                method, request = rng.choice(REQUESTS)
                client.status(method, request.SerializeToString())
            found = client.call("Auth/UserGet", pb.AuthUserGetRequest(name=STRANGE), pb.AuthUserGetResponse)
        assert list(found.roles) == [b"root"]
        wait_same(cluster)

        ours.restart(wait=False)  # replays its log
        ours.wait_until_healthy()
        wait_same(cluster)

        # A new member of each kind gets it all from the leader, whichever that is.
        for kind in (OURS, REAL):
            cluster.wait_until_healthy()
            member = cluster.add_member(binary=binaries[kind], flags=FLAGS)
            wait_same(cluster)
            remove_member(cluster, member)


def field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2, len(content)]) + content


def test_what_only_go_cannot_parse_does_not_enter_the_log(tmp_path: Path) -> None:
    """A Go member skips such an entry, or ends at it, and again at each start. Python's parser takes them all."""
    key, key_as_number, id_as_bytes = field(1, b"k"), b"\x08\x01", field(1, b"")
    bad_put, replaced = field(2, field(2, key + key_as_number)), field(2, field(4, b"\xff") + field(2, key))
    requests = [
        ("KV/Put", key + key_as_number),
        ("KV/DeleteRange", key + key_as_number),
        *(("KV/Txn", txn) for level in (bad_put, replaced) for txn in (level, field(2, field(4, level)))),
        ("KV/Txn", field(2, field(4, field(1, field(3, b"k") + id_as_bytes)))),
        ("KV/Compact", b"\x08\x01" + id_as_bytes),
        ("KV/Compact", b"\x08\x02\x10\x01" + id_as_bytes),
        ("Lease/LeaseGrant", b"\x08\x3c" + id_as_bytes),
        ("Lease/LeaseRevoke", id_as_bytes),
        ("Maintenance/Alarm", id_as_bytes),
        ("Auth/RoleAdd", key + key_as_number),
        ("Auth/UserAdd", key + key_as_number + field(2, b"secret")),
    ]
    binaries = [binary_of(OURS), go_etcd("3.5.37") / "etcd"]
    with start_etcd_cluster(tmp_path, 2, binaries=binaries, flags=["--bcrypt-cost=4"], steady=True) as cluster:
        ours, real = cluster.members
        with Client(ours.endpoint) as client, Client(real.endpoint) as witness:
            for method, request in requests:
                assert "unmarshalling" in witness.status(method, request)[1], (method, request)
                client.status(method, request)
                assert witness.status("KV/Put", key) == (0, ""), (method, request)
                revisions = {
                    each.call("KV/Range", pb.RangeRequest(key=b"k"), pb.RangeResponse).header.revision
                    for each in (client, witness)
                }
                assert len(revisions) == 1, (method, request)
