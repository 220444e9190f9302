"""The cluster of one release in one round. Unlike the soak's, it has no TLS and no password, which would cost CPU."""

import asyncio
import tempfile
import time
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import compute_member_id
from tests.compare.forks import ReleaseLauncher
from tests.compare.verdict import Outcome
from tests.support.faults.board import TOKEN, Board
from tests.support.faults.links import PIECE_BYTES, ProxiedLinks
from tests.support.faults.slow_disk import changing_disk, hanging_disk, set_sync_ms
from tests.support.harness import free_port
from tests.support.harness_cluster import start_etcd_cluster

# Scenarios begin with this leader, so that a member's name means the same for both releases.
LEADER = 0


@dataclass
class Trial:
    """What a scenario is given, and where it reports."""

    programs: Path
    run_folder: Path  # of all scenarios
    folder: Path
    limit_seconds: float  # a longer wait counts as endless
    outcome: Outcome = field(default_factory=Outcome)


class LateLinks(ProxiedLinks):
    """Bytes arrive late, but at the full rate."""

    round_trip_ms = 0
    delivered_bytes = 0

    async def _pump(self, reader, writer, source, target):
        on_the_way = asyncio.Queue(64)

        async def receive():
            while True:
                data = await reader.read(PIECE_BYTES)
                await on_the_way.put((time.monotonic() + self.round_trip_ms / 2000, data))
                if not data:
                    return

        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(receive())
            while True:
                due_at, data = await on_the_way.get()
                await asyncio.sleep(due_at - time.monotonic())
                await self._wait_open(source, target)
                if not data:
                    return
                self.delivered_bytes += len(data)
                writer.write(data)
                await writer.drain()


class CompareBoard(Board):
    def __init__(self, cluster, links, ids, marks):
        super().__init__(cluster, links, ids)
        self.cluster = cluster
        self.members = cluster.members
        self._marks = marks
        self._slowed_pids = set()
        self._queued_ns = {}  # by process

    def is_running(self, number):
        return self.members[number].running.process.poll() is None

    def take_starved_seconds(self):
        """Return the longest time that a member has waited for a CPU since the last call."""
        longest_ns = 0
        for member in self.members:
            pid = member.running.pid
            with suppress(OSError):  # it has exited
                queued_ns = int(Path(f"/proc/{pid}/schedstat").read_text().split()[1])
                longest_ns = max(longest_ns, queued_ns - self._queued_ns.get(pid, 0))
                self._queued_ns[pid] = queued_ns
        return longest_ns / 1e9

    def set_sync_ms(self, sync_ms, *numbers):
        for number in numbers or range(self.size):
            pid = self.members[number].running.pid
            self._slowed_pids.add(pid)
            set_sync_ms(self._marks, pid, sync_ms)

    @contextmanager
    def frozen_disk(self, number):
        mark = self._marks / f"hang-{self.members[number].running.pid}"
        mark.touch()
        try:
            yield
        finally:
            mark.unlink()

    def reset_disks(self):
        """A member of a later scenario may get the same process ID."""
        for pid in self._slowed_pids:
            set_sync_ms(self._marks, pid, 0)

    async def elect(self, number):
        while (leader := await self.find_leader()) != number:
            async with self.client(leader) as client:
                with suppress(EtcdError):
                    await client.maintenance.move_leader(self.ids[number])


@asynccontextmanager
async def running_links(size, kind=LateLinks):
    """Yield the links, and for each member its ports and the flag that puts it behind its link."""
    listen_ports, proxy_ports = ([free_port() for _ in range(size)] for _ in range(2))
    links = kind(listen_ports, proxy_ports)
    for number, port in enumerate(proxy_ports):
        links.member_ids[compute_member_id((f"http://127.0.0.1:{port}",), TOKEN)] = number
    ports = [(free_port(), port) for port in proxy_ports]
    await links.start()
    try:
        yield links, ports, [[f"--listen-peer-urls=http://127.0.0.1:{port}"] for port in listen_ports]
    finally:
        await links.close()


@cache
def prepare(programs, run_folder):
    """Return the folder whose files slow a member's disk, the environment for that, and a launcher that has it."""
    marks = Path(tempfile.mkdtemp(prefix=".disks-", dir=run_folder))
    environment = hanging_disk(marks) | changing_disk(marks)
    is_upstream = not (programs / "python").exists()
    return marks, environment, None if is_upstream else ReleaseLauncher(programs, environment)


@asynccontextmanager
async def running_board(trial, size, links=None, environment=None, **options):
    """`options` are those of `start_etcd_cluster`. Members with an `environment` of their own are not forked."""
    marks, disk_environment, launcher = prepare(trial.programs, trial.run_folder)
    if launcher and not environment:
        options["fork"] = launcher.fork
    else:
        options["environment"] = disk_environment | (environment or {})
    binaries = [trial.programs / "etcd"] * size
    with await asyncio.to_thread(start_etcd_cluster, trial.folder, size, binaries=binaries, **options) as cluster:
        ids = [compute_member_id((member.peer_url,), TOKEN) for member in cluster.members]
        board = CompareBoard(cluster, links, ids, marks)
        try:
            yield board
        finally:
            for member in cluster.members:
                await asyncio.to_thread(member.kill)
            board.reset_disks()
