"""The links between the members of a cluster for tests, which can be cut like a cable.

    member a -> port of b's link, in this process -> b's peer port

A cut link is silent: connections stay open, and what is sent arrives when the link is whole again, as after a failure
of a real network. That needs no root rights, and works with members of any program.
"""

import asyncio
import socket
import threading
from collections.abc import Callable, Coroutine, Mapping
from concurrent.futures import Future
from typing import Any, Final

from etcdkit.base.host.system import Ports, find_port_owners
from etcdkit.throwaway.ports import HOST
from etcdkit.transport.acceptor import Acceptor

READ_BYTES: Final = 64 * 1024


class _Connection:
    """A connection to the member `target`, opened by the socket with these `ports`."""

    __slots__ = ("target", "ports", "source")

    def __init__(self, target: str, ports: Ports) -> None:
        self.target = target
        self.ports = ports
        self.source: str | None = None  # The member that has opened it. To find that out takes time: None until a cut.


class Links:
    """All links of one cluster. Members are known by their names. A thread forwards the bytes."""

    def __init__(self, find_names: Callable[[], Mapping[int, str]]) -> None:
        """`find_names` returns the name of a member for each of their process ids."""
        self._find_names = find_names
        self._cut: set[str] = set()
        # Not asyncio's servers: one that is closed leaks the connections that it has just accepted.
        self._listeners: dict[socket.socket, Acceptor] = {}
        # asyncio itself keeps no task alive that waits for a stream whose other direction has ended.
        self._tasks: dict[asyncio.Task[None], _Connection] = {}
        self._searching = asyncio.Lock()
        self._healed: asyncio.Event
        self._over: asyncio.Event
        started: Future[asyncio.AbstractEventLoop] = Future()
        self._thread = threading.Thread(target=self._run_loop, args=(started,), name="links", daemon=True)
        self._thread.start()
        self._loop = started.result()

    def _run_loop(self, started: Future[asyncio.AbstractEventLoop]) -> None:
        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:  # Windows' default has no `add_reader`
            runner.run(self._run(started))

    async def _run(self, started: Future[asyncio.AbstractEventLoop]) -> None:
        self._healed, self._over = asyncio.Event(), asyncio.Event()
        started.set_result(asyncio.get_running_loop())
        await self._over.wait()
        for listener, acceptor in self._listeners.items():
            acceptor.close()
            listener.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _do[Result](self, work: Coroutine[Any, Any, Result]) -> Result:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    # -- called by tests

    def add(self, name: str, address: str) -> str:
        """Return the address at which the others reach the member `name`, which listens at `address`."""
        return self._do(self._listen(name, address))

    def cut(self, name: str) -> None:
        """Separate a member from all others."""
        self._do(self._begin_cut(name))

    def heal(self, name: str) -> None:
        """Connect a member again, and deliver what was sent meanwhile."""
        self._do(self._end_cut(name))

    def close(self) -> None:
        """Close all connections."""
        self._loop.call_soon_threadsafe(self._over.set)
        self._thread.join()

    # -- in the thread

    async def _begin_cut(self, name: str) -> None:
        await self._find_sources(list(self._tasks.values()))
        self._cut.add(name)

    async def _end_cut(self, name: str) -> None:
        self._cut.discard(name)
        self._healed.set()
        self._healed = asyncio.Event()

    async def _find_sources(self, connections: list[_Connection]) -> None:
        async with self._searching:
            unknown = [connection for connection in connections if connection.source is None]
            if not unknown:
                return
            # In a busy process the search takes so long that the other members would lose their leader meanwhile.
            names = await asyncio.to_thread(self._find_names)
            owners = await asyncio.to_thread(find_port_owners, {connection.ports for connection in unknown}, names)
            for connection in unknown:
                connection.source = names.get(owners.get(connection.ports, 0), "")

    async def _listen(self, name: str, address: str) -> str:
        def on_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            if self._over.is_set():
                writer.close()
                return
            dialer = Ports(local=writer.get_extra_info("peername")[1], remote=writer.get_extra_info("sockname")[1])
            connection = _Connection(name, dialer)
            task = asyncio.get_running_loop().create_task(self._serve(connection, address, reader, writer))
            self._tasks[task] = connection
            task.add_done_callback(self._tasks.pop)
            task.add_done_callback(lambda _: writer.close())

        def make_protocol() -> asyncio.Protocol:
            return asyncio.StreamReaderProtocol(asyncio.StreamReader(), on_connection)

        listener = socket.socket(proto=socket.IPPROTO_TCP)  # only then does asyncio set TCP_NODELAY
        listener.bind((HOST, 0))
        listener.listen()
        listener.setblocking(False)
        self._listeners[listener] = Acceptor(listener, make_protocol, loop=self._loop, log=None)
        return f"{HOST}:{listener.getsockname()[1]}"

    async def _serve(
        self, connection: _Connection, address: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forward one connection to the member at `address`."""
        host, _, port = address.partition(":")
        try:
            await self._wait_whole(connection)
            far_reader, far_writer = await asyncio.open_connection(host, int(port))
            try:
                await asyncio.gather(
                    self._forward(connection, reader, far_writer), self._forward(connection, far_reader, writer)
                )
            finally:
                far_writer.close()
        except OSError, asyncio.CancelledError:
            pass  # one end has gone, or the cluster is stopped

    async def _forward(
        self, connection: _Connection, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        while data := await reader.read(READ_BYTES):
            await self._wait_whole(connection)
            writer.write(data)
            await writer.drain()
        await self._wait_whole(connection)  # the end of a connection does not pass a cut link either
        writer.write_eof()

    async def _wait_whole(self, connection: _Connection) -> None:
        while self._cut:
            if connection.target in self._cut or connection.source in self._cut:
                await self._healed.wait()
            elif connection.source is None:
                await self._find_sources([connection, *self._tasks.values()])
            else:
                return
