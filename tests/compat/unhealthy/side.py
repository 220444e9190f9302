"""One side of the comparison: a cluster of three, and the member that is examined."""

import asyncio
import json
import re
from contextlib import AsyncExitStack, suppress

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import compute_member_id
from etcdkit.transport.grpc.channel import Channel
from tests.compat.unhealthy.answers import encode_request, find_response_type, path_of
from tests.support.faults.links import PIECE_BYTES, SERVER_FROM, ProxiedLinks
from tests.support.harness import free_port, read_page
from tests.support.harness_cluster import STEADY_FLAG, RunningCluster
from tests.support.patience import PATIENCE_SECONDS, until

KEPT_ENTRIES = 20
# Both servers add this to a timeout, depending on the second in which the request came.
TIMEOUT_GUESS = ", possibly due to (previous leader failure|connection lost)"


async def poll(condition):
    """`until` for a condition that is costly to check."""
    await until(condition, pause_seconds=0.2)


class DroppingLinks(ProxiedLinks):
    """A cut closes connections, so that no old entry arrives after it. Snapshots can be held back."""

    holds_snapshots = False

    async def _wait_open(self, source, target):
        if (source, target) in self._cut:
            raise ConnectionResetError

    async def _identify(self, reader, writer):
        head, dialer = await super()._identify(reader, writer)
        await self._admit(head)
        return head, dialer

    async def _pump(self, reader, writer, source, target):
        while data := await reader.read(PIECE_BYTES):
            if found := SERVER_FROM.search(data):  # upstream reuses connections whose first request had no sender
                source = self.member_ids.get(int(found[1], 16), source)
            await self._wait_open(source, target)
            await self._admit(data)
            writer.write(data)
            await writer.drain()

    async def _admit(self, data):
        if self._cut and re.match(b"POST /(leases|members)", data):  # forwarded requests name no sender
            raise ConnectionResetError
        while self.holds_snapshots and data.startswith(b"POST /raft/snapshot"):
            await asyncio.sleep(0.1)


class Side(AsyncExitStack):
    """`member` is examined. `answers` has, for each question, the list of what has come so far."""

    def __init__(self, folder, programs, version, flags=()):
        super().__init__()
        folder.mkdir()
        self.folder, self.programs, self.version = folder, programs, version
        self.cluster = RunningCluster(folder, token="unhealthy", tls=None, password="", environment=None)
        self.members = [self.cluster.new_member() for _ in range(4)]  # the last one may become a learner
        self.member, self.others = self.members[0], self.members[1:3]
        self.metrics = {member: f"127.0.0.1:{free_port()}" for member in self.members}
        self.has_v2 = "--enable-v2" in flags
        self.ids = {}
        self.first_term = 0
        self.login = []
        self.proxy = f"127.0.0.1:{free_port()}"
        self.answers = {}
        self._channels = {}
        self._tasks = []

        fronts = [free_port() for _ in self.members]
        self.links = DroppingLinks([int(member.peer_url.rpartition(":")[2]) for member in self.members], fronts)
        prefix = "experimental-" if version == "3.5" else ""
        for member, front in zip(self.members, fronts, strict=True):
            member.peer_url = f"http://127.0.0.1:{front}"
            member.binary = programs / "etcd"
            member.flags = [
                *flags,
                STEADY_FLAG,
                "--unsafe-no-fsync",  # a disk that other tests keep busy must not move the leader
                f"--initial-advertise-peer-urls={member.peer_url}",
                f"--listen-metrics-urls=http://{self.metrics[member]}",
                f"--snapshot-count={KEPT_ENTRIES}",
                f"--{prefix}snapshot-catchup-entries={KEPT_ENTRIES}",
                "--bcrypt-cost=4",
            ]
        self.push_async_callback(self._close)

    async def start(self):
        await self.links.start()
        self.cluster.members = self.members[:3]
        for number, member in enumerate(self.cluster.members):
            self.ids[member] = compute_member_id([member.peer_url], self.cluster.token)
            self.links.member_ids[self.ids[member]] = number
            member.initial_cluster = self.cluster.list_peers()
            member.start(wait=False)
        await asyncio.to_thread(self.cluster.wait_until_healthy)
        if self.version != "3.5":
            # Upstream may raise it only at the next tick of a timer, and each question is asked once.
            await poll(self._has_storage_version)

    def _has_storage_version(self):
        _, body = read_page(f"{self.member.client_url}/version", timeout=PATIENCE_SECONDS)
        return json.loads(body)["storage"] == f"{self.version}.0"

    async def _close(self):
        for task in self._tasks:
            task.cancel()
        results = await asyncio.gather(*self._tasks, return_exceptions=True)
        for channel in self._channels.values():
            channel.close()
        for member in self.members:
            member.kill()
        await self.links.close()
        for result in results:
            if isinstance(result, Exception):
                raise result

    def channel(self, endpoint):
        if endpoint not in self._channels:
            self._channels[endpoint] = Channel(endpoint, connect_timeout=PATIENCE_SECONDS)
        return self._channels[endpoint]

    async def call(self, member, method, /, **fields):
        """Make a call of the set-up, and return its response."""
        channel = self.channel(member.endpoint)
        message = await channel.unary(path_of(method), encode_request(method, fields), PATIENCE_SECONDS, self.login)
        return find_response_type(method).FromString(message)

    def ask(self, question, answer):
        """Collect the lines of the generator `answer` from now on."""
        lines = self.answers[question] = []

        async def collect():
            async for line in answer:
                lines.append(re.sub(TIMEOUT_GUESS, "", line))

        self._tasks.append(asyncio.create_task(collect()))

    async def find_leader(self, asked):
        leader_id = (await self.call(asked, "Maintenance/Status")).leader
        return next((member for member, member_id in self.ids.items() if member_id == leader_id), None)

    async def let_lead(self, member):
        async def leads():
            leader = await self.find_leader(member)
            if leader not in (None, member):
                with suppress(EtcdError):
                    await self.call(leader, "Maintenance/MoveLeader", targetID=self.ids[member])
            return leader is member

        await poll(leads)
