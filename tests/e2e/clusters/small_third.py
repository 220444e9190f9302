"""Measures a put's latency with two machines and a small third, for benchmarks/README.md. It takes a minute.

python -m tests.e2e.clusters.small_third
"""

import asyncio
import statistics
import sys
import tempfile
import time
from contextlib import asynccontextmanager
from pathlib import Path

from benchmarks.memory_limit import NOT_ENFORCED, memory_limit
from etcdkit.base.errors import EtcdError
from tests.compare.cluster import LateLinks, running_links
from tests.support.faults.board import Board
from tests.support.faults.links import ProxiedLinks
from tests.support.faults.slow_disk import changing_disk, set_sync_ms
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

LARGE, THIRD = {0, 1}, 2
MEMORY_BYTES = 256 * 2**20
SYNC_MS = 30
DELAY_MS = 50
PUTS = 100
VALUE = bytes(256)


class FarThirdLinks(LateLinks):
    round_trip_ms = 2 * DELAY_MS

    async def _pump(self, reader, writer, source, target):
        kind = LateLinks if THIRD in (source, target) else ProxiedLinks
        await kind._pump(self, reader, writer, source, target)


@asynccontextmanager
async def running(folder, size):
    folder.mkdir()
    async with running_links(size, FarThirdLinks) as (links, ports, own_flags):
        options = {"binaries": [ours_binary("etcd")] * size, "environment": changing_disk(folder)}
        starting = asyncio.to_thread(start_etcd_cluster, folder, size, ports=ports, own_flags=own_flags, **options)
        with await starting as cluster:
            try:
                yield cluster, Board(cluster, links, list(links.member_ids))
            finally:
                for member in cluster.members:
                    member.kill()


async def measure(label, board, number):
    """Print the latency of puts at this member."""
    times_ms = []
    async with board.client(number, command_timeout=PATIENCE_SECONDS) as client:
        for _ in range(5 + PUTS):
            began = time.perf_counter()
            await client.kv.put(b"key", VALUE)
            times_ms.append((time.perf_counter() - began) * 1000)
    percentiles = statistics.quantiles(times_ms[-PUTS:], n=100, method="inclusive")
    print(f"{label:45}{percentiles[49]:8.1f}{percentiles[98]:8.1f}", flush=True)


async def start_third(cluster, board, flags):
    cluster.members[THIRD].flags = flags
    board.start(THIRD)
    set_sync_ms(cluster.folder, cluster.members[THIRD].running.pid, SYNC_MS)
    await board.wait_serving()


async def lead_from_third(board):
    while (leader := await board.find_leader()) != THIRD:
        async with board.client(leader) as client:
            try:
                await client.maintenance.move_leader(board.ids[THIRD])
            except EtcdError as error:
                print(f"retrying the leader transfer: {error}", file=sys.stderr)


async def measure_three(cluster, board):
    usual_flags = cluster.members[THIRD].flags
    await board.stop(THIRD)
    await start_third(cluster, board, [*usual_flags, "--avoid-leadership"])
    await measure("with the third", board, await board.find_leader(LARGE))

    for label, loses_leader in (("the large follower is lost", False), ("the leader is lost", True)):
        leader = await board.find_leader(LARGE)
        [follower] = LARGE - {leader}
        lost, left = (leader, follower) if loses_leader else (follower, leader)
        board.kill(lost)
        await measure(label, board, await board.find_leader({left}))
        board.start(lost)
        await board.wait_serving()

    board.kill(THIRD)
    await measure("the third is lost", board, await board.find_leader(LARGE))

    await start_third(cluster, board, usual_flags)
    await lead_from_third(board)
    await measure("the third leads, without --avoid-leadership", board, 0)
    board.check_alive()


async def main(folder, limit):
    print(f"{'put, in ms':45}{'p50':>8}{'p99':>8}")
    async with running(folder / "two", 2) as (_, board):
        await measure("two members, without a third", board, await board.find_leader())
    async with running(folder / "three", 3) as (cluster, board):
        cluster.members[THIRD].memory = limit
        await measure_three(cluster, board)
    print(f"The third used at most {limit.peak_bytes / 2**20:.0f} MiB of anonymous memory.")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name, memory_limit(MEMORY_BYTES) as third_limit:
        if not third_limit.is_enforced:
            sys.exit(NOT_ENFORCED)
        asyncio.run(main(Path(name), third_limit))
