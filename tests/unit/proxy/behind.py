"""Servers to stand behind a proxy: each says its name to whom connects, then repeats what it is told."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.support.patience import PATIENCE_SECONDS


@asynccontextmanager
async def server(name: str, *, port: int = 0, tls: ssl.SSLContext | None = None) -> AsyncIterator[int]:
    """Serve on loopback; yields the port."""
    writers: list[asyncio.StreamWriter] = []
    serving: list[asyncio.Task[object]] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers.append(writer)
        task = asyncio.current_task()
        assert task is not None
        serving.append(task)
        writer.write(name.encode() + b"\n")
        while data := await reader.read(65_536):
            writer.write(data)
            await writer.drain()
        writer.close()

    listening = await asyncio.start_server(serve, "127.0.0.1", port, ssl=tls)
    try:
        yield listening.sockets[0].getsockname()[1]
    finally:
        listening.close()
        for writer in writers:
            writer.close()
        await asyncio.gather(*serving, return_exceptions=True)


async def ask_name(port: int, *, tls: ssl.SSLContext | None = None) -> str:
    """Return the name of the server that a connection to `port` leads to; nothing if it is closed."""
    async with asyncio.timeout(PATIENCE_SECONDS):
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=tls)
        except ConnectionResetError:
            return ""
        try:
            return (await reader.readline()).decode().strip()
        except ConnectionError:
            return ""
        finally:
            writer.close()
