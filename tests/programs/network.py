"""The links between members, and those between a program and the members."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

from tests.compare.cluster import LEADER
from tests.compare.leader import FOLLOWERS
from tests.support.faults.links import PIECE_BYTES, STRANGER, ProxiedLinks
from tests.support.harness import free_port

SLOW_BYTES_PER_SECOND = 64_000


class PeerLinks(ProxiedLinks):
    slow_target = None  # each connection to this member carries SLOW_BYTES_PER_SECOND
    _resets = False

    @asynccontextmanager
    async def isolating_leader(self, *, resets=False):
        """What is sent meanwhile arrives afterwards. With `resets`, it is lost with its connection."""
        self._resets = resets
        # A forwarded keep-alive does not name its sender. The leader forwards none: it hears of no successor.
        for other in (*FOLLOWERS, STRANGER):
            await self.cut([(LEADER, other), (other, LEADER)])
        yield
        await self.heal()

    async def _wait_open(self, source, target):
        if self._resets and (source, target) in self._cut:
            raise ConnectionResetError
        await super()._wait_open(source, target)

    async def _pump(self, reader, writer, source, target):
        while data := await reader.read(PIECE_BYTES):
            await self._wait_open(source, target)
            writer.write(data)
            await writer.drain()
            if target == self.slow_target:
                await asyncio.sleep(len(data) / SLOW_BYTES_PER_SECOND)


class ClientLinks(ProxiedLinks):
    """A proxy before each client port. With them, a test chooses the member for a program that picks one at random."""

    def __init__(self, members):
        ports = [free_port() for _ in members]
        super().__init__([member.running.port for member in members], ports)
        self.endpoints = [f"127.0.0.1:{port}" for port in ports]

    async def _identify(self, reader, writer):
        return b"", STRANGER

    @asynccontextmanager
    async def unreachable(self, *numbers):
        """Close the connections to these members, and refuse new ones."""
        ports = {self._proxy_ports[number] for number in numbers}
        async with AsyncExitStack() as stack:
            for number in numbers:
                await stack.enter_async_context(self.refusing(number))
            for writer in self._writers:
                if not writer.is_closing() and writer.get_extra_info("sockname")[1] in ports:
                    writer.transport.abort()
            yield
