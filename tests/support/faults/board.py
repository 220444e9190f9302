"""The cluster that a campaign plays with: real processes of ours, and links between them that can be cut."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import compute_member_id
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.request import watch_request
from tests.support.faults.links import ProxiedLinks
from tests.support.faults.slow_disk import slow_disk
from tests.support.harness import free_port
from tests.support.harness_cluster import RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

TOKEN: Final = "etcd-cluster"


class Board:
    """Members are numbered from 0."""

    status_seconds = 1.0  # a paused member must not delay the search for the leader

    def __init__(self, cluster: RunningCluster, links: ProxiedLinks, ids: list[int]) -> None:
        self._members = cluster.members
        self.links = links
        self.ids = ids
        self.size = len(ids)
        self.endpoints = [member.endpoint for member in cluster.members]

    def client(self, number: int, **options: float) -> AsyncRpcClient:
        return AsyncRpcClient([self.endpoints[number]], **options)

    # -- what can be done to it

    def start(self, number: int) -> None:
        """Start a member, on the data that it left behind."""
        self._members[number].start(wait=False)

    def kill(self, number: int) -> None:
        self._members[number].kill()

    async def stop(self, number: int) -> None:
        """Send SIGTERM, and wait for the exit. In a thread, because the leader transfer needs the links."""
        await asyncio.to_thread(self._members[number].stop)

    def pause(self, number: int) -> None:
        self._members[number].running.pause()

    def resume(self, number: int) -> None:
        self._members[number].running.resume()

    def check_alive(self) -> None:
        for member in self._members:
            member.check_alive()

    # -- what it looks like

    async def find_leader(self, among: set[int] | None = None) -> int:
        """Return who leads, as he says himself; wait for one."""
        members = sorted(among) if among is not None else list(range(self.size))
        async with asyncio.timeout(PATIENCE_SECONDS):
            while True:
                for number in members:
                    if await self._says_it_leads(number):
                        return number
                await asyncio.sleep(0.02)

    async def _says_it_leads(self, number: int) -> bool:
        try:
            async with self.client(number, dial_timeout=self.status_seconds) as client:
                status = await client.maintenance.status(timeout=self.status_seconds)
        except EtcdError:
            return False
        return bool(status.leader == self.ids[number])

    async def wait_serving(self) -> None:
        """Wait until every member answers a linearizable read, one after the other."""
        for number in range(self.size):
            self.check_alive()
            async with asyncio.timeout(PATIENCE_SECONDS), self.client(number) as client:
                while not await _reads(client):
                    await asyncio.sleep(0.05)

    async def hashes(self) -> list[tuple[int, int]]:
        """Return each member's (revision, HashKV) once all have applied the same."""
        async with asyncio.timeout(PATIENCE_SECONDS):
            while True:
                found = []
                for number in range(self.size):
                    async with self.client(number) as client:
                        await client.kv.get(b"c/")  # linearizable: it has applied what the others have
                        answer = await client.maintenance.hash_kv(0)
                        found.append((answer.header.revision, answer.hash))
                if len({revision for revision, _ in found}) == 1:
                    return found

    async def history(self, number: int, last_revision: int) -> list[tuple[int, bytes, bytes]]:
        """Return all events (revision, key, value) up to a revision as a member tells them."""
        events: list[tuple[int, bytes, bytes]] = []
        async with asyncio.timeout(PATIENCE_SECONDS), self.client(number) as client:
            watcher = client.watch(watch_request(b"c/", prefix=True, start_revision=1))
            while not events or events[-1][0] < last_revision:
                response = await watcher.read()
                assert response is not None, f"m{number} canceled the watch of its history"
                events += [(event.kv.mod_revision, event.kv.key, event.kv.value) for event in response.events]
            watcher.close()
        return events


async def _reads(client: AsyncRpcClient) -> bool:
    try:
        await client.kv.get(b"c/", timeout=5.0)
    except EtcdError:
        return False
    return True


@asynccontextmanager
async def running_board(
    folder: Path, size: int, *flags: str, others: dict[int, Path] | None = None
) -> AsyncIterator[Board]:
    """A new cluster in which every member serves. They are ours, with `flags`, except for the programs in `others`."""
    others = others or {}
    listen_ports, proxy_ports = ([free_port() for _ in range(size)] for _ in range(2))
    links = ProxiedLinks(listen_ports, proxy_ports)
    ids = [compute_member_id((f"http://127.0.0.1:{port}",), TOKEN) for port in proxy_ports]
    links.member_ids = {member_id: number for number, member_id in enumerate(ids)}
    await links.start()
    try:
        # In a thread: the links are part of this loop.
        with await asyncio.to_thread(
            start_etcd_cluster,
            folder,
            size,
            cluster_token=TOKEN,
            ports=[(free_port(), port) for port in proxy_ports],
            binaries=[others.get(number, ours_binary("etcd")) for number in range(size)],
            own_flags=[
                [f"--listen-peer-urls=http://127.0.0.1:{port}", *(() if number in others else flags)]
                for number, port in enumerate(listen_ports)
            ],
            environment=slow_disk(folder),
        ) as cluster:
            board = Board(cluster, links, ids)
            await board.wait_serving()
            yield board
    finally:
        await links.close()
