"""A follower catches up by a snapshot, with TLS and a password: in which format, and with kills on either side."""

import json
import os
from contextlib import contextmanager

import pytest

from etcdkit import EtcdError
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

SHORT_LOG = ("--experimental-snapshot-catchup-entries=5",)
PROGRAMS = {
    "ours": lambda: ours_binary("etcd"),
    "released": released_etcd,
    "upstream": lambda: reference_binary("etcd"),
}
RECEIVER_STEPS = ("receiving database snapshot", "received and saved", "applying snapshot", "applied snapshot")


@contextmanager
def open_cluster(tmp_path, senders, receiver):
    """The last of three members is the receiver."""
    binaries = [PROGRAMS[name]() for name in (senders, senders, receiver)]
    flags = [SHORT_LOG, SHORT_LOG, ()]
    with start_etcd_cluster(
        tmp_path, 3, binaries=binaries, own_flags=flags, tls=True, password="secret", steady=True
    ) as cluster:
        yield cluster


def leave_behind(cluster):
    """Stop the receiver, and write until it needs a snapshot. Return the revision."""
    cluster.members[2].stop()
    with cluster.client(cluster.members[0]) as client:
        wait_until(lambda: client.kv.get(b"counter"), ignoring=EtcdError)
        for number in range(4):
            client.kv.put(b"large/%d" % number, os.urandom(1 << 20))
        return max(client.kv.put(b"counter", b"%d" % number).header.revision for number in range(220))


def check_equal(cluster, revision):
    def read(member):
        member.check_alive()
        with cluster.client(member) as client:
            return client.kv.get(b"counter").kvs[0].mod_revision, client.maintenance.hash_kv().hash

    cluster.wait_until_healthy()
    found = [wait_until(lambda member=member: read(member), ignoring=EtcdError) for member in cluster.members]
    assert found == [(revision, found[0][1])] * 3


def formats_sent(cluster):
    """Return the formats of the snapshots for the receiver."""
    to = f"{cluster.member_ids()['m2']:x}"
    lines = [line for member in cluster.members[:2] for line in member.log_path.read_text().splitlines()]
    sent = [json.loads(line) for line in lines if "sending merged snapshot" in line]
    return {line.get("format", "bbolt") for line in sent if line["to"] == to}


def start_until_logged(receiver, text):
    before = receiver.count(text)
    receiver.start(wait=False)
    wait_until(lambda: receiver.count(text) > before)


@pytest.mark.parametrize(
    ("senders", "receiver", "expected"),
    [("ours", "upstream", "bbolt"), ("ours", "released", "native"), ("released", "ours", "native")],
)
def test_other_programs_exchange_snapshots_with_ours(tmp_path, senders, receiver, expected):
    with open_cluster(tmp_path, senders, receiver) as cluster:
        revision = leave_behind(cluster)
        cluster.members[2].start()
        check_equal(cluster, revision)
        assert formats_sent(cluster) == {expected}


def test_a_native_transfer_survives_kills_of_the_receiver_and_the_sender(tmp_path):
    with open_cluster(tmp_path, "ours", "ours") as cluster:
        receiver = cluster.members[2]
        for step in RECEIVER_STEPS:
            revision = leave_behind(cluster)
            start_until_logged(receiver, step)
            receiver.kill()
            receiver.start()
            check_equal(cluster, revision)

        revision = leave_behind(cluster)
        start_until_logged(receiver, RECEIVER_STEPS[0])
        for sender in cluster.members[:2]:
            sender.kill()
        for sender in cluster.members[:2]:
            sender.start(wait=False)
        check_equal(cluster, revision)

        assert formats_sent(cluster) == {"native"}
        snap = receiver.data_dir / "member/snap"
        wait_until(lambda: not [*snap.glob("*.snap.db"), *snap.glob("*tmp*")])
        assert receiver.count("self-repair") == 0
