"""Clients whose member hangs without closing its connections: they go on at another one."""

from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest

from etcdkit import Client, EtcdError
from etcdkit.client.rpc import RpcClient
from tests.e2e.followers import Follower
from tests.e2e.python_followers import FollowerThread
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

PINGS: Final = ("--keepalive-time=200ms", "--keepalive-timeout=500ms")


def test_watches_and_keep_alives_go_on_at_another_member(tmp_path: Path) -> None:
    flags = ("--grpc-keepalive-min-time=50ms",)
    ours = ours_binary("etcd")
    with ExitStack() as stack:
        cluster = stack.enter_context(start_etcd_cluster(tmp_path, 3, binaries=[ours] * 3, flags=flags))
        leader = cluster.leader()
        cluster.members.sort(key=lambda member: member is not leader)  # Clients begin with the first endpoint.
        other = stack.enter_context(RpcClient([cluster.members[1].endpoint], command_timeout=PATIENCE_SECONDS))
        lease = other.lease.grant(600).ID

        def follow(*words: str, lines: str = "") -> Follower:
            log = tmp_path / f"{'-'.join(words)}.out"
            return stack.enter_context(Follower(log, f"--endpoints={cluster.endpoints}", *PINGS, *words, lines=lines))

        watches = [follow("watch", "k", "--rev=1"), follow("watch", "-i", lines="watch k --rev=1\n")]
        renewing = follow("lease", "keep-alive", f"{lease:x}")
        client = stack.enter_context(Client(cluster.endpoints, timeout=PATIENCE_SECONDS))
        threads = [FollowerThread(client, "k") for _ in range(4)]
        held = stack.enter_context(client.lease(ttl=600))
        other.kv.put(b"k", b"before")
        for thread in threads:
            thread.wait_seen(["before"])
        for watch in watches:
            watch.wait_lines(3)
        renewing.wait_lines(1)

        with leader.running.paused():
            wait_new_leader(other, other.maintenance.status().leader)
            other.kv.put(b"k", b"meanwhile")
            for watch in watches:
                watch.wait_lines(6)
            for thread in threads:
                thread.wait_seen(["before", "meanwhile"])
            assert count_failures(client, calls=4) <= 1
            renewing.wait_lines(len(renewing.lines) + 3)
        other.kv.put(b"k", b"after")

        for watch in watches:
            assert watch.wait_lines(9) == ["PUT", "k", "before", "PUT", "k", "meanwhile", "PUT", "k", "after"]
        for thread in threads:
            thread.wait_seen(["before", "meanwhile", "after"])
        assert not held.lost.is_set()
        assert set(renewing.lines) == {f"lease {lease:016x} keepalived with TTL(600)"}


def count_failures(client: Client, calls: int) -> int:
    """Write so often; return how many writes failed. One goes to the member that hangs, and cannot be repeated."""
    failures = 0
    for _ in range(calls):
        try:
            client.put("other", "1")
        except EtcdError:
            failures += 1
    return failures


def wait_new_leader(client: RpcClient, old: int) -> None:
    wait_until(lambda: client.maintenance.status().leader not in (0, old))
