"""Failover with real processes: under upstream leaders, and with TLS and a password."""

import http.client
import re
import socket
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial

import pytest

from etcdkit import Client
from etcdkit.base.errors import EtcdError
from etcdkit.pb.raft_values import Entry, Message
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.raft.constants import MSG_PROP
from etcdkit.state.request.proposal import PUT, InternalEncoder
from tests.support.faults.slow_disk import changing_disk, set_sync_ms
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=3)

DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
WRITERS = 8


def status(cluster, member):
    with cluster.client(member) as client:
        return client.maintenance.status()


def make_leader(cluster, member):
    def leads():
        found = status(cluster, member)
        if found.leader and found.leader != found.header.member_id:
            cluster.ctl("move-leader", f"{found.header.member_id:x}")
        return found.leader == found.header.member_id and found

    return wait_until(leads, "the leader transfer")


def post_proposal(member, header, sender, term, key):
    """Return the connection. Upstream answers only once it knows a leader."""
    data = InternalEncoder().encode(PUT, 1 << 40, PutRequest(key=key).SerializeToString())
    message = Message(MSG_PROP, to=header.member_id, from_=sender, term=term, entries=[Entry(data=data)])
    connection = http.client.HTTPConnection(member.peer_url.removeprefix("http://"), timeout=PATIENCE_SECONDS)
    headers = {"X-Etcd-Cluster-ID": f"{header.cluster_id:x}", "X-Server-Version": "3.7.0"}
    connection.request("POST", "/raft", message.encode(), headers)
    return closing(connection)


def metric(member, name):
    with DIRECT.open(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS) as response:
        return next(float(line.split()[1]) for line in response if line.startswith(name.encode() + b" "))


@pytest.mark.parametrize("version", ["3.5.37", "3.6.18", "3.7.5"])
def test_upstream_takes_a_bound_proposal_only_while_it_leads_that_term(tmp_path, version):
    binaries = [go_etcd(version) / "etcd", ours_binary("etcd"), ours_binary("etcd")]
    own_flags = [[], *[[f"--behave-as={version[:3]}"]] * 2]
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, own_flags=own_flags) as cluster:
        upstream, first, second = cluster.members
        sender = status(cluster, first).header.member_id
        for event in ("step-down", "restart"):
            led = make_leader(cluster, upstream)
            with first.running.paused(), second.running.paused():
                if event == "restart":
                    upstream.kill()
                    upstream.start(wait=False)
                    wait_until(lambda: upstream.count("serving peer traffic") == 2, "the peer port")
                else:
                    wait_until(lambda: not metric(upstream, "etcd_server_has_leader"), event)
                posted = post_proposal(upstream, led.header, sender, led.raftTerm, event.encode())
            with posted as connection:
                assert connection.getresponse().status == 204
            cluster.wait_until_healthy()
        make_leader(cluster, first)
        with post_proposal(upstream, led.header, sender, led.raftTerm, b"later term") as connection:
            assert connection.getresponse().status == 204
        make_leader(cluster, upstream)

        with cluster.client(second) as client:
            client.kv.put(b"forwarded", b"")
            with upstream.running.paused():
                client.kv.put(b"retried", b"")
            cluster.wait_until_healthy()
            found = client.kv.get(b"\0", range_end=b"\0").kvs
        assert [(kv.key, kv.version) for kv in found] == [(b"forwarded", 1), (b"retried", 1)]
        upstream.check_alive()


def test_only_requests_whose_clients_wait_are_retried(tmp_path):
    with start_etcd_cluster(tmp_path, 3, binaries=[ours_binary("etcd")] * 3, steady=True) as cluster:
        leader = cluster.leader()
        follower, other = [member for member in cluster.members if member is not leader]
        cluster.ctl("put", "first", "", at=follower)

        def put_v2(key, **headers):
            connection = http.client.HTTPConnection(follower.endpoint, timeout=PATIENCE_SECONDS)
            connection.request("PUT", f"/v2/keys/{key}?value=1", headers=headers)
            return closing(connection)

        def wait_pending(count):
            wait_until(lambda: metric(follower, "etcd_server_proposals_pending") == count, "the proposals")

        with put_v2("first") as connection:
            assert connection.getresponse().status == 201
        with ExitStack() as stack:
            with leader.running.paused(), other.running.paused():
                waiting = stack.enter_context(put_v2("waits"))
                # With an Origin, a request takes the other of the two HTTP paths.
                with put_v2("gone") as plain, put_v2("gone-too", Origin=follower.client_url) as full:
                    wait_pending(3)
                    plain.sock.shutdown(socket.SHUT_WR)
                    full.sock.shutdown(socket.SHUT_WR)
                    assert plain.sock.recv(1) == full.sock.recv(1) == b""
                with cluster.client(follower, timeout=0.3) as impatient, pytest.raises(EtcdError):
                    impatient.kv.put(b"gone", b"")
                leader.kill()
            assert waiting.getresponse().status == 201
        assert metric(follower, "etcdkit_proposals_retried_total") == 1
        assert follower.count("the leader is gone") or other.count("the leader is gone")


def test_logins_locks_and_leases_outlive_a_leader_that_hangs(tmp_path):
    binaries = [ours_binary("etcd")] * 3
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, tls=True, password="secret") as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        with cluster.client(follower) as client, ThreadPoolExecutor() as pool:
            lease = client.lease.grant(600).ID
            with leader.running.paused():
                # The login gets only the dial timeout. An election can exceed its default; a lost login takes 7 s.
                lock = pool.submit(cluster.ctl, "--dial-timeout=6s", "lock", "name", "echo", "held", at=follower)
                assert client.lease.time_to_live(lease).grantedTTL == 600
                assert lock.result().strip() == "held"


@pytest.mark.parametrize("fault", ["killed", "removed"])
def test_an_upstream_leader_keeps_its_election_timeout(tmp_path, fault):
    """It could be alive behind a stopped proxy, and renew leases."""
    binaries = [reference_binary("etcd"), ours_binary("etcd"), ours_binary("etcd")]
    own_flags = [["--strict-reconfig-check=false"]] * 3
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, own_flags=own_flags) as cluster:
        upstream, first, second = cluster.members
        led = make_leader(cluster, upstream)
        if fault == "killed":
            upstream.kill()
        else:
            cluster.ctl("member", "remove", f"{led.leader:x}", at=first)
        wait_until(lambda: status(cluster, first).leader not in (0, led.leader), "the next leader")
        assert first.count("the leader is gone") == second.count("the leader is gone") == 0
        own, ended = status(cluster, first).header.member_id, f"(lost leader|changed leader from) {led.leader:x} "
        wait_until(lambda: re.search(f'"raft.node: {own:x} {ended}', first.log_path.read_text()), "the log line")
        for member in cluster.members:
            assert re.search(r'"raft.node: \w+ elected leader \w+ at term \d+"', member.log_path.read_text())


def test_a_slow_sync_is_logged(tmp_path):
    disk = changing_disk(tmp_path)
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], environment=disk) as cluster:
        (member,) = cluster.members
        set_sync_ms(tmp_path, member.running.process.pid, 1100)
        with cluster.client() as client:
            client.kv.put(b"k", b"")
        set_sync_ms(tmp_path, member.running.process.pid, 0)
        wait_until(lambda: member.count("slow fdatasync"), "the warning")
        durations = re.findall(
            r'"msg":"slow fdatasync","took":"([^"]+)","expected-duration":"1s"', member.log_path.read_text()
        )
        assert durations and all(float(took.removesuffix("s")) > 1 for took in durations)


def test_a_lease_outlasts_slow_snapshots_beside_slow_followers(tmp_path):
    binaries, own_flags, disk = [ours_binary("etcd")] * 3, [["--snapshot-count=1"], [], []], changing_disk(tmp_path)
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, own_flags=own_flags, environment=disk) as cluster:
        leader, follower, _ = cluster.members
        make_leader(cluster, leader)
        with cluster.client(follower) as writer, Client(follower.endpoint, timeout=PATIENCE_SECONDS) as client:

            def write_until_saved(count):
                with suppress(EtcdError):
                    writer.kv.put(b"k", b"")
                return leader.count("saved snapshot") >= count

            with client.lease(10) as lease:
                client.put("held", "", lease=lease)
                for member in cluster.members:
                    set_sync_ms(tmp_path, member.running.pid, 300)
                wait_until(partial(write_until_saved, leader.count("saved snapshot") + 1))
                set_sync_ms(tmp_path, leader.running.pid, 900)
                wait_until(partial(write_until_saved, leader.count("saved snapshot") + 4))
                for member in cluster.members:
                    set_sync_ms(tmp_path, member.running.pid, 0)
                assert client.get("held") is not None


@pytest.mark.parametrize(("leader_sync_ms", "follower_sync_ms"), [(900, 0), (2700, 300)])
def test_a_leader_with_slow_snapshots_hands_over_to_faster_disks(tmp_path, leader_sync_ms, follower_sync_ms):
    """Beside followers that are slow, too, the log must stand still for longer than an election timeout."""
    binaries, own_flags, disk = [ours_binary("etcd")] * 3, [["--snapshot-count=1"], [], []], changing_disk(tmp_path)
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, own_flags=own_flags, environment=disk) as cluster:
        leader, follower, _ = cluster.members
        make_leader(cluster, leader)

        def write_and_count(text):
            with cluster.client(follower) as client, suppress(EtcdError):
                client.kv.put(b"k", b"")
            return leader.count(text)

        def write_until_transfer():
            wait_until(lambda: write_and_count("handing over the leadership"), "the transfer")

        for member in cluster.members[1:]:
            set_sync_ms(tmp_path, member.running.pid, follower_sync_ms)
        # This moves the syncs off the event loop, where a slower one would cause an election.
        set_sync_ms(tmp_path, leader.running.pid, 200)
        saved = leader.count("saved snapshot")
        wait_until(lambda: write_and_count("saved snapshot") > saved, "a snapshot")

        set_sync_ms(tmp_path, leader.running.pid, leader_sync_ms)
        # Several writers keep the followers' disks busy, so an acknowledgement takes two syncs.
        with ThreadPoolExecutor(WRITERS) as pool:
            for writer in [pool.submit(write_until_transfer) for _ in range(WRITERS)]:
                writer.result()
        set_sync_ms(tmp_path, leader.running.pid, 0)
