"""What a client is told whose write was lost between two members, and who leads is reachable again: same code and text.

    client --put--> follower --x-- leader        the network is down: what is forwarded to the leader is lost
    client          follower ----- leader        it is up again before anybody misses the leader: no election

The follower waits for an entry that never comes. It cannot know that, only that the connection was lost meanwhile.
"""

import asyncio
import re
import urllib.request
from pathlib import Path
from typing import Final

import pytest

from etcdkit.base.errors import UNAVAILABLE
from etcdkit.pb import rpc_pb2 as pb
from tests.compat.put_method import PUT
from tests.support.compat.both import Client
from tests.support.harness import free_port
from tests.support.harness_cluster import HarnessMember, RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

CONNECTION_LOST: Final = (UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost")
PIECE_BYTES: Final = 65536
# Longer than the network is down, and a part of what a write waits: 5 s and twice as much.
ELECTION_FLAGS: Final = ("--heartbeat-interval=100", "--election-timeout=3000")


class Network:
    """Stands between the members. While it is down nobody is connected, and nothing is kept for later."""

    def __init__(self) -> None:
        self.is_up = True
        self._servers: list[asyncio.Server] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._writers: set[asyncio.StreamWriter] = set()

    async def open(self, target_port: int) -> int:
        """Return the port where a member is reached through it."""

        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.ensure_future(self._serve(reader, writer, target_port))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

        server = await asyncio.start_server(accept, "127.0.0.1", 0)
        self._servers.append(server)
        port: int = server.sockets[0].getsockname()[1]
        return port

    def go_down(self) -> None:
        self.is_up = False
        for writer in self._writers:
            writer.transport.abort()

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        self.go_down()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await asyncio.sleep(0)  # transports tell of their end in the next turn

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, target_port: int) -> None:
        ends = [writer]
        try:
            if not self.is_up:
                return
            self._writers.add(writer)
            target_reader, target = await asyncio.open_connection("127.0.0.1", target_port)
            ends.append(target)
            self._writers.add(target)
            if self.is_up:
                await asyncio.gather(_copy(reader, target), _copy(target_reader, writer))
        except OSError:
            return  # one of the two ends is gone, and now the other
        finally:
            for end in ends:
                self._writers.discard(end)
                end.transport.abort()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(PIECE_BYTES):
        writer.write(data)
        await writer.drain()
    writer.transport.abort()


async def start_cluster(folder: Path, network: Network, binary: Path) -> RunningCluster:
    """Start three members that know each other by their ports in the network."""
    listen_ports = [free_port() for _ in range(3)]
    ports = [(free_port(), await network.open(port)) for port in listen_ports]
    own_flags = [[f"--listen-peer-urls=http://127.0.0.1:{port}", *ELECTION_FLAGS] for port in listen_ports]
    return await asyncio.to_thread(
        start_etcd_cluster, folder, 3, ports=ports, binaries=[binary] * 3, own_flags=own_flags
    )


def measure(member: HarnessMember, name: str) -> float:
    """Return the sum of a metric's samples."""
    with urllib.request.urlopen(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS) as answer:
        text = answer.read().decode()
    samples = re.findall(rf"(?m)^{name}(?:{{[^}}]*}})? (\S+)$", text)
    return sum(map(float, samples))


def count_losses(member: HarnessMember, peer_id: int) -> int:
    """Return how often a member has lost another one."""
    lines = member.log_path.read_text().splitlines()
    return sum("peer became inactive" in line and f"{peer_id:x}" in line for line in lines)


def status(member: HarnessMember) -> pb.StatusResponse:
    with Client(member.endpoint) as client:
        answer: pb.StatusResponse = client.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
    return answer


def put(member: HarnessMember) -> tuple[int, str]:
    with Client(member.endpoint) as client:
        return client.status(*PUT)


async def lose_a_write(cluster: RunningCluster, network: Network) -> tuple[int, str]:
    """Return what the client is told; once more where a busy machine kept the network down until an election."""
    async with asyncio.timeout(PATIENCE_SECONDS):
        while (seen := await try_to_lose_a_write(cluster, network)) is None:
            await asyncio.to_thread(cluster.wait_until_healthy)
    return seen


async def try_to_lose_a_write(cluster: RunningCluster, network: Network) -> tuple[int, str] | None:
    """Return None if somebody missed the leader."""
    leader = await asyncio.to_thread(cluster.leader)
    follower = next(member for member in cluster.members if member is not leader)
    before = await asyncio.to_thread(status, follower)
    assert await asyncio.to_thread(put, follower) == (0, "")
    known = count_losses(follower, before.leader)
    network.go_down()
    await asyncio.to_thread(wait_until, lambda: count_losses(follower, before.leader) > known)
    failures = await asyncio.to_thread(measure, follower, "etcd_network_peer_sent_failures_total")
    answer = asyncio.ensure_future(asyncio.to_thread(put, follower))

    def is_lost() -> bool:
        is_waiting = measure(follower, "etcd_server_proposals_pending") > 0
        return is_waiting and measure(follower, "etcd_network_peer_sent_failures_total") > failures

    await asyncio.to_thread(wait_until, is_lost)
    network.is_up = True
    seen = await answer
    after = await asyncio.to_thread(status, follower)
    if (after.leader, after.raftTerm) != (before.leader, before.raftTerm):
        return None
    assert await asyncio.to_thread(put, follower) == (0, "")
    return seen


async def run(folder: Path, binary: Path) -> tuple[int, str]:
    folder.mkdir()
    network = Network()
    try:
        cluster = await start_cluster(folder, network, binary)
        try:
            return await lose_a_write(cluster, network)
        finally:
            await asyncio.to_thread(cluster.stop)
    finally:
        await network.close()


def test_a_write_that_was_lost_on_its_way_to_the_leader(tmp_path: Path) -> None:
    async def both() -> tuple[tuple[int, str], tuple[int, str]]:
        return await asyncio.gather(
            run(tmp_path / "real", reference_binary("etcd")), run(tmp_path / "ours", ours_binary("etcd"))
        )

    theirs, ours = asyncio.run(both())
    assert (theirs, ours) == (CONNECTION_LOST, CONNECTION_LOST)
