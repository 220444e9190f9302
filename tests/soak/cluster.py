"""The campaign's cluster with TLS and a password, on disks and links that can become slow."""

import asyncio
import time
from contextlib import asynccontextmanager
from contextvars import ContextVar
from pathlib import Path

from etcdkit.base.errors import EtcdError
from etcdkit.base.host.system import Ports, find_port_owners
from etcdkit.client.rpc.aio import AsyncRpcClient
from tests.support.faults.board import Board
from tests.support.faults.links import STRANGER, ProxiedLinks
from tests.support.faults.slow_disk import changing_disk, set_sync_ms
from tests.support.harness import clean_environment, free_port
from tests.support.harness_cluster import ROOT, start_etcd_cluster
from tests.support.patience import PATIENCE_SECONDS

PASSWORD = "secret"
# With the default count, a run would end before the first WAL file is removed.
FLAGS = ("--enable-v2=true", "--snapshot-count=2000")
# More than a member's own limit for a request, so that its answer arrives.
CALL_SECONDS = 15.0
# The soak's `Availability`, which also counts the errors that `retry` hides from its caller.
MEASURING = ContextVar("measuring", default=None)


class TlsLinks(ProxiedLinks):
    """The bytes are encrypted, so the owner of a socket tells which member dials."""

    def __init__(self, listen_ports, proxy_ports):
        super().__init__(listen_ports, proxy_ports)
        self.members = []
        self.delay_seconds = 0.0  # for each piece of up to 64 KiB
        self._disconnected = None

    @asynccontextmanager
    async def disconnected(self, number):
        """Unlike a cut, this loses what is sent, as a stopped sidecar does."""
        async with self.refusing(number):
            self._disconnected = number
            yield
            self._disconnected = None

    def reconnect_all(self):
        for writer in self._writers:
            writer.transport.abort()

    async def _identify(self, reader, writer):
        dialer = Ports(local=writer.get_extra_info("peername")[1], remote=writer.get_extra_info("sockname")[1])
        numbers = {member.running.pid: number for number, member in enumerate(self.members)}
        owners = await asyncio.to_thread(find_port_owners, {dialer}, numbers)
        return b"", numbers.get(owners.get(dialer), STRANGER)

    async def _wait_open(self, source, target):
        if self._disconnected in (source, target):
            raise ConnectionResetError
        if self.delay_seconds:
            await asyncio.sleep(self.delay_seconds)
        await super()._wait_open(source, target)


class SoakBoard(Board):
    status_seconds = CALL_SECONDS  # it includes a handshake and a login

    def __init__(self, cluster, links, ids):
        super().__init__(cluster, links, ids)
        self.cluster = cluster
        self.members = cluster.members
        self.folder = cluster.folder
        self._context = cluster.tls.context()

    def client(self, *numbers, **options):
        """Return a client of these members, or of all."""
        urls = [self.members[number].client_url for number in numbers or range(self.size)]
        options = {"dial_timeout": CALL_SECONDS, "command_timeout": CALL_SECONDS} | options
        return AsyncRpcClient(urls, ssl_context=self._context, user=ROOT, password=PASSWORD.encode(), **options)

    async def read_term(self):
        """Return the highest term. All members must run."""
        terms = []
        for number in range(self.size):
            async with self.client(number) as client:
                terms.append((await retry(client.maintenance.status)).raftTerm)
        return max(terms)

    def ours(self):
        """Return the members that run the code under test."""
        return [number for number, member in enumerate(self.members) if member.is_ours]

    def set_sync_ms(self, sync_ms, *numbers):
        """It has no effect on upstream, which does not use the C library."""
        for number in numbers or range(self.size):
            set_sync_ms(self.folder, self.members[number].running.pid, sync_ms)


@asynccontextmanager
async def running_soak_board(folder, binaries, flags=(), **limits):
    listen_ports, proxy_ports = ([free_port() for _ in binaries] for _ in range(2))
    links = TlsLinks(listen_ports, proxy_ports)
    await links.start()
    try:
        # In a thread: the links are part of this loop.
        cluster = await asyncio.to_thread(
            start_etcd_cluster,
            folder,
            len(binaries),
            ports=[(free_port(), port) for port in proxy_ports],
            binaries=binaries,
            flags=[*FLAGS, *flags],
            own_flags=[[f"--listen-peer-urls=https://127.0.0.1:{port}"] for port in listen_ports],
            environment=changing_disk(folder) | {"PYTHONPATH": str(Path(__file__).with_name("site"))},
            tls=True,
            password=PASSWORD,
            **limits,
        )
        try:
            ids = await asyncio.to_thread(cluster.member_ids)
            links.members = cluster.members
            links.reconnect_all()  # the first connections were made before the processes were known
            board = SoakBoard(cluster, links, [ids[member.name] for member in cluster.members])
            await board.wait_serving()
            yield board
        finally:
            await asyncio.to_thread(cluster.stop)
    finally:
        await links.close()


async def retry(call, *arguments, done_if=(), **options):
    """Repeat an idempotent call until it succeeds. An error in `done_if` shows that an earlier attempt did."""
    deadline = asyncio.get_running_loop().time() + PATIENCE_SECONDS
    while True:
        began_at = time.monotonic()
        try:
            return await call(*arguments, **options)
        except done_if:
            return None
        except EtcdError as error:
            if availability := MEASURING.get():
                availability.fail(call.__name__, error, began_at)
            if asyncio.get_running_loop().time() > deadline:
                raise
        await asyncio.sleep(0.2)


async def run(*words):
    """Run a program, which must succeed. Return its output."""
    pipes = {"stdout": asyncio.subprocess.PIPE, "stderr": asyncio.subprocess.STDOUT}
    process = await asyncio.create_subprocess_exec(*words, env=clean_environment(), **pipes)
    try:
        output, _ = await asyncio.wait_for(process.communicate(), PATIENCE_SECONDS)
    finally:
        if process.returncode is None:
            process.kill()
            await process.communicate()
    assert process.returncode == 0, f"{' '.join(map(str, words))}: {output.decode()}"
    return output.decode()
