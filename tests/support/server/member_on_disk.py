"""A member of one test: the shipped Server with real files in the test's folder, without listeners.

async def scenario() -> None:
    async with open_member(tmp_path) as member:
        await member.elect()
        ...

run(scenario())

No time passes for it by itself: the test calls `raft_loop.tick`, `service.expire` and so on.
"""

import asyncio
import random
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from etcdkit.base.log import silent_logger
from etcdkit.embed.open_server import open_files
from etcdkit.embed.settings.config import Config
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.consensus.disk_thread import DiskThread
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.server.environment import Environment
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.server import Server
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import InternalEncoder, Proposal
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.peer import PeerIdentity, PeerNetwork
from tests.support.event_loop import until
from tests.support.server.watched_files import WatchedSnapshotter, WatchedWal

PEER_URL = "http://127.0.0.1:23480"
IDENTITY = Identity(
    name="default",
    initial_advertise_peer_urls=(PEER_URL,),
    initial_cluster_token="etcd-cluster",
)
encode = InternalEncoder().encode


class RecordingNetwork(PeerNetwork):
    """The real transport. It records what it is given to send, and which members it is told about."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.sent: list[Message] = []
        self.told: list[tuple[str, int, tuple[str, ...]]] = []

    def send(self, messages: Sequence[Message]) -> None:
        self.sent += messages
        super().send(messages)

    def add_peer(self, member_id: int, urls: Sequence[str]) -> None:
        self.told.append(("add", member_id, tuple(urls)))
        super().add_peer(member_id, urls)

    def update_peer(self, member_id: int, urls: Sequence[str]) -> None:
        self.told.append(("update", member_id, tuple(urls)))
        super().update_peer(member_id, urls)

    def remove_peer(self, member_id: int) -> None:
        self.told.append(("remove", member_id, ()))
        super().remove_peer(member_id)


class MemberOnDisk(Server):
    """The shipped server, with what a test needs to look at its files and to drive it."""

    folders: DataDir
    wal: WatchedWal
    snapshotter: WatchedSnapshotter
    network: RecordingNetwork

    @property
    def loop(self) -> asyncio.AbstractEventLoop:
        return self.environment.loop

    @property
    def disk(self) -> DiskThread:
        return self.environment.disk

    @property
    def raft_storage(self) -> MemoryStorage:
        """The log in memory."""
        return self.snapshots._log_compactor._storage

    async def start_without_timers(self, listener: ApiListener | None = None) -> None:
        self.periodic.stop()
        await self.start(listener or ApiListener(recheck=lambda call_id: None))
        await until(lambda: self.environment.snapshot_disk.is_idle)  # the first removal of old files is over

    async def elect(self) -> None:
        """Let the member lead, and apply the first entry of its term."""
        self.raft_loop.campaign_when_applied()
        await until(lambda: self.raft.is_leader and self.raft.applied_index == self.raft.last_index)
        await self.wait_quiet()

    async def wait_quiet(self) -> None:
        await until(lambda: self.raft_loop.is_quiet)

    async def wait_jobs_over(self) -> None:
        """Run turns, as the ticks of a real member do, until closed exports have cleaned up."""
        await until(lambda: self.raft_loop.schedule() or not self.backend._jobs)

    def make_entry(self, kind: int, request: Any) -> Entry:
        """Return a proposal with a request id that no client waits for."""
        request_id = self.request_ids.next_id()
        data = encode(kind, request_id, request.SerializeToString())
        return Entry(0, 0, ENTRY_NORMAL, data, Proposal(kind, request_id, request))

    def propose(self, kind: int, request: Any) -> None:
        self.raft_loop.propose(self.make_entry(kind, request))

    async def put(self, count: int) -> None:
        for number in range(count):
            self.propose(kinds.PUT, PutRequest(key=b"k%d" % number, value=b"v"))
        await self.wait_quiet()

    async def stop_and_close(self) -> None:
        self.wal.gate.set()
        self.wal.failing = self.snapshotter.failing = False
        self.wal.on_step = self.snapshotter.on_step = lambda step: None
        self.cluster.reconfiguration.stop()
        self.service.stop()
        await self.stop()
        self.close()


@asynccontextmanager
async def open_member(
    directory: Path,
    *,
    identity: Identity = IDENTITY,
    stopwatch: Callable[[], float] = lambda: 0.0,
    wall_ns: Callable[[], int] = time.time_ns,
    is_started: bool = True,
    listener: ApiListener | None = None,
    network_type: type[RecordingNetwork] = RecordingNetwork,
    **settings: Any,
) -> AsyncIterator[MemberOnDisk]:
    """Recover or create the member of `directory`; `settings` are fields of Config.

    A member that is not started does nothing until the test starts its raft loop.
    """
    member = make_member(Config(data_dir=str(directory), **settings), identity, stopwatch, wall_ns, network_type)
    try:
        if is_started:
            await member.start_without_timers(listener)
        yield member
    finally:
        await member.stop_and_close()


def make_member(
    config: Config,
    identity: Identity,
    stopwatch: Callable[[], float],
    wall_ns: Callable[[], int],
    network_type: type[RecordingNetwork],
) -> MemberOnDisk:
    """Do as `embed.open_server`, but let the test see and hold up the files and the network."""
    loop = asyncio.get_running_loop()
    folders = DataDir(config.data_path, config.wal_path)

    def wake() -> None:
        loop.call_soon_threadsafe(member.raft_loop.schedule)

    config, recovered, backend = open_files(config, silent_logger(), plan_start(folders), identity, wake)
    wal = WatchedWal(recovered.wal)
    snapshotter = WatchedSnapshotter(str(folders.snap))
    recovered.wal = wal  # type: ignore[assignment]
    recovered.snapshotter = snapshotter
    peer_identity = PeerIdentity(member_id=recovered.member_id, cluster_id=recovered.cluster_id, peer_urls=())
    environment = Environment(
        loop=loop,
        wall_ns=wall_ns,
        stopwatch=stopwatch,
        random=random.Random(1),
        disk=DiskThread(loop),
        snapshot_disk=DiskThread(loop),
        connect=lambda receiver: network_type(
            loop=loop,
            identity=peer_identity,
            receiver=receiver,
            snap_directory=str(folders.snap),
            logger=silent_logger(),
            rng=random.Random(1),
        ),
        fetch=fetch,
        log=silent_logger(),
    )
    member = MemberOnDisk(environment, config, recovered, backend)
    assert isinstance(member.peers.network, RecordingNetwork)
    member.folders, member.wal, member.snapshotter, member.network = folders, wal, snapshotter, member.peers.network
    return member


def copy_files(source: Path, target: Path) -> None:
    """Copy a member's folder while it runs: what a crash at this moment would leave."""
    subprocess.run(["cp", "-a", "--sparse=always", str(source), str(target)], check=True)
