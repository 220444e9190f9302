"""What a client is told when there is no majority, beside a cluster of real members: same codes, same texts.

What waited for a leader in vain 3.5.1 answers with code Unknown; 3.5.33, with a younger gRPC, with DeadlineExceeded and
the same text, and so do we.
"""

import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

import pytest

from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, UNKNOWN
from etcdkit.pb import rpc_pb2 as pb
from tests.compat.put_method import PUT
from tests.support.compat.both import Client
from tests.support.harness_cluster import HarnessMember, RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=3)

GET: Final = ("KV/Range", pb.RangeRequest(key=b"a").SerializeToString())
SERIALIZABLE: Final = ("KV/Range", pb.RangeRequest(key=b"a", serializable=True).SerializeToString())
GRANT: Final = ("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=5).SerializeToString())
TIMEOUT: Final = (UNAVAILABLE, "etcdserver: request timed out")
NEVER_PROPOSED: Final = (DEADLINE_EXCEEDED, "context deadline exceeded")


class Askers:
    """Calls at the same time, each from a thread of its own."""

    def __init__(self) -> None:
        self.seen: dict[str, Any] = {}
        self._threads: list[threading.Thread] = []

    def ask(
        self, name: str, member: HarnessMember, call: tuple[str, bytes], start: threading.Event | None = None
    ) -> None:
        """Ask when `start` is set, on a connection that was made before."""
        is_connected = threading.Event()

        def run() -> None:
            with Client(member.endpoint) as client:
                client.status(*SERIALIZABLE)
                is_connected.set()
                if start is not None:
                    start.wait(PATIENCE_SECONDS)
                self.seen[name] = client.status(*call)

        self._threads.append(threading.Thread(target=run))
        self._threads[-1].start()
        is_connected.wait(PATIENCE_SECONDS)

    def wait(self) -> dict[str, Any]:
        for thread in self._threads:
            thread.join()
        return {name: self.seen[name] for name in sorted(self.seen)}


def wait_leaderless(member: HarnessMember) -> None:
    """Return when a member says that nobody leads."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    with Client(member.endpoint) as client:
        while client.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse).leader:
            assert time.monotonic() < deadline, f"{member.name} still follows somebody"


def lose_the_majority(cluster: RunningCluster) -> dict[str, Any]:
    """Stop both followers; ask the leader that does not know it yet, then the member that knows."""
    leader = cluster.leader()
    askers, at_once = Askers(), threading.Event()
    for name, call in (("put", PUT), ("get", GET), ("grant", GRANT), ("serializable", SERIALIZABLE)):
        askers.ask(f"at once: {name}", leader, call, at_once)
    with ExitStack() as hung:
        for member in cluster.members:
            if member is not leader:
                hung.enter_context(member.running.paused())
        at_once.set()
        wait_leaderless(leader)
        for name, call in (("put", PUT), ("grant", GRANT), ("serializable", SERIALIZABLE)):
            askers.ask(f"later: {name}", leader, call)
        return askers.wait()


def as_3_5_33(seen: dict[str, Any]) -> dict[str, Any]:
    """Say in a younger gRPC's code what 3.5.1 says with Unknown."""
    return {name: NEVER_PROPOSED if status == (UNKNOWN, NEVER_PROPOSED[1]) else status for name, status in seen.items()}


def on_cluster(folder: Path, script: Callable[[RunningCluster], dict[str, Any]], *, ours: bool) -> dict[str, Any]:
    folder.mkdir()
    with start_etcd_cluster(
        folder, 3, binaries=[ours_binary("etcd") if ours else reference_binary("etcd")] * 3
    ) as cluster:
        return script(cluster)


def test_without_a_majority(tmp_path: Path) -> None:
    theirs = as_3_5_33(on_cluster(tmp_path / "real", lose_the_majority, ours=False))
    ours = on_cluster(tmp_path / "ours", lose_the_majority, ours=True)

    assert ours == theirs
    assert (ours["at once: put"], ours["at once: get"], ours["later: put"]) == (TIMEOUT, TIMEOUT, NEVER_PROPOSED)


def test_what_was_never_proposed_does_not_come_later(tmp_path: Path) -> None:
    """Nor does it stay in memory until there is a leader again."""

    def script(cluster: RunningCluster) -> dict[str, Any]:
        seen = lose_the_majority(cluster)
        cluster.wait_until_healthy()
        with Client(cluster.members[0].endpoint) as client:
            grants = client.call("Lease/LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse).leases
        return {**seen, "leases": len(grants)}

    seen = on_cluster(tmp_path / "ours", script, ours=True)
    # The one that was proposed in time may have come through with the majority: its outcome was unknown.
    assert seen["leases"] <= 1
