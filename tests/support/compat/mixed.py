"""Clusters of real members and of ours together, and what all members of one cluster must agree on."""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient
from tests.support.harness_cluster import HarnessMember, RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

# A loaded machine with two cores: what does not come about in this time never will.
PAUSE_SECONDS: Final = 0.05
REAL: Final = "real"
OURS: Final = "ours"


def binary_of(kind: str) -> Path:
    """Return the program of a kind of member, as `start_etcd_cluster` takes it."""
    return ours_binary("etcd") if kind == OURS else reference_binary("etcd")


def start_mixed_cluster(folder: Path, kinds: Sequence[str], *, flags: Sequence[str] = ()) -> RunningCluster:
    """Start a new cluster of these kinds of members."""
    return start_etcd_cluster(folder, len(kinds), binaries=[binary_of(kind) for kind in kinds], flags=flags)


def move_leader(cluster: RunningCluster, target: HarnessMember) -> None:
    """Have `target` lead, and return when it says so."""
    target_id = cluster.member_ids()[target.name]
    deadline = time.monotonic() + PATIENCE_SECONDS
    while _find_leader(cluster) is not target:
        assert time.monotonic() < deadline, f"{target.name} does not come to lead"
        try:
            cluster.ctl("move-leader", f"{target_id:x}")
        except RuntimeError:
            time.sleep(PAUSE_SECONDS)  # nobody leads, or the target is behind


def _find_leader(cluster: RunningCluster) -> HarnessMember | None:
    try:
        return cluster.leader()
    except LookupError, RuntimeError:
        return None


@dataclass(frozen=True)
class View:
    """What one member says of the state that all members share."""

    revision: int
    compact_revision: int
    hash: int
    members: tuple[tuple[int, str, tuple[str, ...], tuple[str, ...], bool], ...]
    alarms: tuple[tuple[int, int], ...]
    leases: tuple[int, ...]


def look(member: HarnessMember) -> View:
    """Ask one member, once it has applied what was committed before."""
    with RpcClient([member.endpoint]) as client:
        client.kv.get(b"k", timeout=PATIENCE_SECONDS)  # linearizable: it has applied what the others have
        answer = client.maintenance.hash_kv(0, timeout=PATIENCE_SECONDS)
        membership = client.cluster.member_list(linearizable=False, timeout=PATIENCE_SECONDS).members
        alarms = client.maintenance.alarms(timeout=PATIENCE_SECONDS).alarms
        leases = client.lease.leases(timeout=PATIENCE_SECONDS).leases
    return View(
        answer.header.revision,
        answer.compact_revision,
        answer.hash,
        tuple(sorted((m.ID, m.name, tuple(m.peerURLs), tuple(m.clientURLs), m.isLearner) for m in membership)),
        tuple(sorted((alarm.memberID, alarm.alarm) for alarm in alarms)),
        tuple(sorted(lease.ID for lease in leases)),
    )


def wait_agreed(members: Sequence[HarnessMember]) -> View:
    """Wait until all members say the same, which only those may be late to that still apply; return it."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        views = [look(member) for member in members]
        if all(view == views[0] for view in views):
            return views[0]
        hashes = {(view.revision, view.compact_revision): view.hash for view in views}
        for view in views:
            same = hashes[view.revision, view.compact_revision] == view.hash
            assert same, "stores differ:\n" + _tell(members, views)
        assert time.monotonic() < deadline, "members do not come to agree:\n" + _tell(members, views)
        time.sleep(PAUSE_SECONDS)


def _tell(members: Sequence[HarnessMember], views: Sequence[View]) -> str:
    return "\n".join(f"{member.name}: {view}" for member, view in zip(members, views, strict=True))


def promote(cluster: RunningCluster, member: HarnessMember) -> None:
    """Promote a learner as soon as it has caught up and told its name."""
    wait_until(lambda: _is_promoted(cluster, member), f"the promotion of {member.name}", pause_seconds=PAUSE_SECONDS)


def _is_promoted(cluster: RunningCluster, member: HarnessMember) -> bool:
    with RpcClient([cluster.members[0].endpoint]) as client:
        membership = client.cluster.member_list(timeout=PATIENCE_SECONDS).members
        found = next((known for known in membership if known.name == member.name), None)
        if found is not None:
            try:
                client.cluster.member_promote(found.ID, timeout=PATIENCE_SECONDS)
            except EtcdError as error:
                assert any(word in error.text for word in ("learner", "unhealthy", "leader", "timed out")), error
            else:
                return True
    return False


def remove_member(cluster: RunningCluster, member: HarnessMember) -> None:
    """Have the others remove a member, and end it."""
    member_id = cluster.member_ids()[member.name]
    cluster.members.remove(member)
    cluster.ctl_when_settled("member", "remove", f"{member_id:x}")
    member.stop()


def put_many(endpoints: Sequence[str], count: int, *, tasks: int = 100, value: bytes = b"x" * 20) -> None:
    """Put `count` times, from many tasks: each put is one entry of the log."""

    async def put_from(clients: list[AsyncRpcClient], at: int) -> None:
        for number in range(at, count, tasks):
            await clients[at % len(clients)].kv.put(b"many/%d" % (number % 97), value, timeout=PATIENCE_SECONDS)

    async def run() -> None:
        clients = [AsyncRpcClient([endpoint]) for endpoint in endpoints]
        try:
            async with asyncio.TaskGroup() as group:
                for at in range(tasks):
                    group.create_task(put_from(clients, at))
        finally:
            for client in clients:
                await client.close()

    asyncio.run(run())


def wait_read(member: HarnessMember, key: bytes, value: bytes) -> None:
    """Wait until a member answers a linearizable read, with this value."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        assert time.monotonic() < deadline, f"{member.name} does not serve {key!r}"
        try:
            with RpcClient([member.endpoint], dial_timeout=1.0) as client:
                kvs = client.kv.get(key, timeout=PATIENCE_SECONDS).kvs
        except EtcdError:
            time.sleep(PAUSE_SECONDS)
            continue
        assert [kv.value for kv in kvs] == [value], member.name
        return
