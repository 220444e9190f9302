"""Real members and ours in one cluster, each kind as leader: random operations at all members, and all stay the same.

The answers are compared with those of a single real member that was asked the same, but for what members answer by
themselves and may be late with. Watches at all members tell the same events. In between leases run out, alarms are
raised and put down, and the membership changes.
"""

import asyncio
import random
import time
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import pytest
from google.protobuf.message import DecodeError

from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.compat.transcript import Reply, send
from tests.support.compat.mixed import (
    OURS,
    PAUSE_SECONDS,
    REAL,
    binary_of,
    move_leader,
    promote,
    remove_member,
    start_mixed_cluster,
    wait_agreed,
)
from tests.support.compat.operations import Operation, generate
from tests.support.harness import start_etcd
from tests.support.harness_cluster import RunningCluster
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

# Parts of a run: in each another member leads. Two clusters of three: 2,016 operations.
PARTS: Final = 3
OPERATIONS_PER_PART: Final = 336
# What a member answers from its own state, which may be behind.
LOCAL: Final = (b"/HashKV", b"/MemberList", b"/LeaseLeases", b"/LeaseTimeToLive")
# Go and ours let no lease live shorter with these election timeouts; it runs out while we wait.
TTL_SECONDS_MIN: Final = 2
LONG_SECONDS: Final = 600
# Without the check a change of membership need not wait for five seconds of quiet connections.
FLAGS: Final = ("--strict-reconfig-check=false",)
Between = Callable[[int], None]


class Fixture:
    """The requests of one seed, each sent to one of the endpoints, whichever the seed says."""

    def __init__(self, endpoints: Sequence[str], seed: int) -> None:
        self.replies: list[tuple[Operation, Reply]] = []
        self._endpoints = endpoints
        self._rng = random.Random(seed)
        self._operations = [_level_txn(operation) for operation in generate(seed, PARTS * OPERATIONS_PER_PART)]

    def run(self, begin: Between, end: Between) -> None:
        """Send everything; before and after each part call `begin` and `end`."""
        for part in range(PARTS):
            begin(part)
            channels = [BlockingChannel(endpoint) for endpoint in self._endpoints]
            try:
                at = part * OPERATIONS_PER_PART
                for operation in self._operations[at : at + OPERATIONS_PER_PART]:
                    self.replies.append((operation, send(self._choose(channels), operation)))
            finally:
                for channel in channels:
                    channel.close()
            self._let_leases_go(part)
            self._raise_an_alarm(part)
            end(part)

    def _choose(self, choices: Sequence[Any]) -> Any:
        # One endpoint or three: the same number of random numbers is drawn.
        return choices[int(self._rng.random() * len(choices))]

    def _let_leases_go(self, part: int) -> None:
        """One lease runs out, one is revoked, one is kept alive until the first is gone."""
        brief, revoked, kept = (1000 + 10 * part + number for number in range(3))
        with self._client() as client:
            client.lease.grant(LONG_SECONDS, revoked)
            client.kv.put(b"lease/revoked", b"1", lease=revoked)
        with self._client() as client:
            client.lease.revoke(revoked)
        # Right before they are needed: a busy machine may need a second for what stands above.
        with self._client() as client:
            client.lease.grant(TTL_SECONDS_MIN, brief)
            client.kv.put(b"lease/brief", b"1", lease=brief)
        with self._client() as client:
            client.lease.grant(TTL_SECONDS_MIN, kept)
            client.kv.put(b"lease/kept", b"1", lease=kept)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while self._count(b"lease/brief"):
            assert time.monotonic() < deadline, "a lease does not run out"
            with self._client() as client:
                assert client.lease.keep_alive_once(kept).TTL == TTL_SECONDS_MIN
            time.sleep(PAUSE_SECONDS)
        assert self._count(b"lease/kept") == 1 and self._count(b"lease/revoked") == 0
        with self._client() as client:
            client.lease.revoke(kept)

    def _count(self, key: bytes) -> int:
        with RpcClient([self._endpoints[0]]) as client:
            return client.kv.get(key, count_only=True).count

    def _raise_an_alarm(self, part: int) -> None:
        """Without space no member takes a put; the next part begins without alarms."""
        raised = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=part + 1, alarm=pb.NOSPACE)
        for operation in [
            _operation(b"Maintenance/Alarm", raised),
            _operation(b"KV/Put", pb.PutRequest(key=b"a")),
            _operation(b"KV/DeleteRange", pb.DeleteRangeRequest(key=b"a")),
            _operation(b"Maintenance/Alarm", pb.AlarmRequest()),
        ]:
            with BlockingChannel(self._choose(self._endpoints)) as channel:
                self.replies.append((operation, send(channel, operation)))
        if part % 2 == 0:  # one of them stays to be compared at the stop
            raised.action = pb.AlarmRequest.DEACTIVATE
            with BlockingChannel(self._choose(self._endpoints)) as channel:
                send(channel, _operation(b"Maintenance/Alarm", raised))

    def put_down_alarms(self, part: int) -> None:
        request = pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=part + 1, alarm=pb.NOSPACE)
        with BlockingChannel(self._choose(self._endpoints)) as channel:
            send(channel, _operation(b"Maintenance/Alarm", request))

    def _client(self) -> RpcClient:
        return RpcClient([self._choose(self._endpoints)])


def _level_txn(operation: Operation) -> Operation:
    """Let no transaction read the past: 3.5.1's members differ over it, also among themselves.

    Whoever was asked refuses a transaction that writes and reads a compacted revision; the others leave out its reads,
    unchecked, and write (etcd issue 18667). Ours refuses everywhere.
    """
    if not operation.path.endswith(b"/Txn"):
        return operation
    try:
        txn = pb.TxnRequest.FromString(operation.message)
    except DecodeError:  # garbage stays
        return operation
    _read_the_present(txn)
    return replace(operation, message=txn.SerializeToString(), text=f"KV/Txn {str(txn)[:2000]}")


def _read_the_present(txn: pb.TxnRequest) -> None:
    for op in _all_ops(txn):
        if op.HasField("request_range"):
            op.request_range.revision = 0
        elif op.HasField("request_txn"):
            inner = pb.TxnRequest.FromString(op.request_txn)
            _read_the_present(inner)
            op.request_txn = inner.SerializeToString()


def _operation(path: bytes, request: Any) -> Operation:
    return Operation(b"/etcdserverpb." + path, request.SerializeToString(), f"{path!r} {request}")


def _play_alone(folder: Path, seed: int) -> list[tuple[Operation, Reply]]:
    folder.mkdir()
    with start_etcd(folder, binary=reference_binary("etcd")) as server:
        fixture = Fixture([server.endpoint], seed)
        fixture.run(lambda part: None, fixture.put_down_alarms)
    return fixture.replies


def _level(operation: Operation, reply: Reply) -> Reply | None:
    """Take out what tells members apart; None where members may be late."""
    if operation.path.endswith(LOCAL) or _is_serializable(operation):
        return None
    if reply.message is not None:
        header = reply.message.header
        header.member_id = header.cluster_id = header.raft_term = 0
    return reply


def _is_serializable(operation: Operation) -> bool:
    """A serializable range, or a transaction of nothing else: an empty one is, too."""
    try:
        if operation.path.endswith(b"/Range"):
            return pb.RangeRequest.FromString(operation.message).serializable
        if operation.path.endswith(b"/Txn"):
            txn = pb.TxnRequest.FromString(operation.message)
            return all(op.HasField("request_range") and op.request_range.serializable for op in _all_ops(txn))
    except DecodeError:
        pass  # garbage is refused everywhere
    return False


def _all_ops(txn: pb.TxnRequest) -> list[pb.RequestOp]:
    return [*txn.success, *txn.failure]


# -- watches

Told = tuple[int, int, bytes, bytes, int, int, int]


class Follower:
    """Everything that one member tells a watcher, from the first revision on."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self.events: list[Told] = []

    async def run(self) -> None:
        async with AsyncRpcClient([self.endpoint]) as client:
            async for response in client.watch(watch_request(b"\0", from_key=True, start_revision=1)):
                assert not response.canceled, f"{self.endpoint} canceled: {response.cancel_reason}"
                for event in response.events:
                    kv = event.kv
                    self.events.append(
                        (kv.mod_revision, event.type, kv.key, kv.value, kv.create_revision, kv.version, kv.lease)
                    )

    async def wait_told(self, revision: int) -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while not self.events or self.events[-1][0] < revision:
                await asyncio.sleep(PAUSE_SECONDS)


async def _run_watched(cluster: RunningCluster, fixture: Callable[[], None]) -> None:
    """Run `fixture` in a thread of its own while a watcher follows each member; then compare what they were told."""
    followers = [Follower(member.endpoint) for member in cluster.members]
    watching = [asyncio.ensure_future(follower.run()) for follower in followers]
    try:
        await _first_of(asyncio.to_thread(fixture), watching)
        with RpcClient([cluster.members[0].endpoint]) as client:
            last_revision = client.kv.put(b"last").header.revision
        for follower in followers:
            await _first_of(follower.wait_told(last_revision), watching)
    finally:
        for task in watching:
            task.cancel()
        await asyncio.gather(*watching, return_exceptions=True)
    for follower in followers:
        assert follower.events == followers[0].events, f"{follower.endpoint} told something else"
    assert len(followers[0].events) > OPERATIONS_PER_PART


async def _first_of(work: Coroutine[Any, Any, None], watching: Sequence[asyncio.Future[None]]) -> None:
    """Wait for `work`; a watch that ends before is a failure."""
    task = asyncio.ensure_future(work)
    await asyncio.wait([task, *watching], return_when=asyncio.FIRST_COMPLETED)
    for watch in watching:
        if watch.done():
            task.cancel()
            watch.result()
            raise AssertionError("a watch ended")
    await task


# -- membership


def _change_members(cluster: RunningCluster, kind: str) -> None:
    """A learner of this kind comes, gets one more URL, is promoted, and goes again."""
    member = cluster.add_member(learner=True, binary=binary_of(kind), flags=FLAGS)
    promote(cluster, member)
    wait_agreed(cluster.members)
    member_id = f"{cluster.member_ids()[member.name]:x}"
    cluster.ctl_when_settled("member", "update", member_id, f"--peer-urls={member.peer_url},http://127.0.0.1:1")
    wait_agreed(cluster.members)
    remove_member(cluster, member)


@pytest.mark.parametrize(
    ("kinds", "seed"),
    [
        ((REAL, REAL, OURS), 101),
        ((REAL, OURS, OURS), 102),
    ],
    ids=["two-real-one-ours", "one-real-two-ours"],
)
def test_random_operations_leave_all_members_the_same(tmp_path: Path, kinds: tuple[str, ...], seed: int) -> None:
    print(f"seed {seed}")  # pytest shows it where the test fails
    alone = _play_alone(tmp_path / "alone", seed)
    with start_mixed_cluster(tmp_path, kinds, flags=FLAGS) as cluster:
        fixture = Fixture([member.endpoint for member in cluster.members], seed)

        def begin(part: int) -> None:
            move_leader(cluster, cluster.members[part])

        def end(part: int) -> None:
            view = wait_agreed(cluster.members)
            assert bool(view.alarms) == (part % 2 == 1)
            fixture.put_down_alarms(part)
            _change_members(cluster, (OURS, REAL, OURS)[part])
            wait_agreed(cluster.members)

        asyncio.run(_run_watched(cluster, lambda: fixture.run(begin, end)))

    for number, ((operation, expected), (_, actual)) in enumerate(zip(alone, fixture.replies, strict=True)):
        assert _level(operation, actual) == _level(operation, expected), (
            f"seed {seed}, operation {number}: {operation.text}\n--- alone ---\n{expected}\n--- mixed ---\n{actual}"
        )
