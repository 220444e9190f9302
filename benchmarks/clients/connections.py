"""Client connections for load: the compiled session without a gRPC channel around it."""

import asyncio
from collections.abc import Sequence

from benchmarks.access import client_context
from benchmarks.process import BenchError
from etcdkit.transport.grpc.client_call import (
    ANSWER_BYTES_MAX,
    CONNECTION_WINDOW_BYTES,
    STREAM_WINDOW_BYTES,
    Address,
    ClientHooks,
    base_headers,
    failure,
)
from etcdkit.transport.http2._nghttp2 import Endpoint, Session, Stream


class LoadHooks(ClientHooks):
    """Ends the run at any error: refused calls would not measure anything."""

    def __init__(self, over: asyncio.Future[None]) -> None:
        self._over = over

    def failed(self, call: object, error: Exception) -> None:
        fail(self._over, error)

    def lost(self, session: object, error: BaseException | None) -> None:
        fail(self._over, BenchError(f"a connection was lost: {error}"))


def fail(over: asyncio.Future[None], error: Exception) -> None:
    """End the run with an error, unless it has ended."""
    if not over.done():
        over.set_exception(error)


async def wait_or_lost(over: asyncio.Future[None], lost: asyncio.Future[None]) -> None:
    """Wait for the end of a part; raise the error of `lost` if that comes first."""
    await asyncio.wait((over, lost), return_when=asyncio.FIRST_COMPLETED)
    for future in (lost, over):
        if future.done():
            future.result()


def check_answered(call: Stream) -> None:
    """Raise unless the call ended with status OK. Too slow for the measured part: compare `grpc_status` there."""
    error = failure(call)
    if error is not None:
        raise BenchError(f"refused: {error}")


async def connect(address: str, count: int, over: asyncio.Future[None], tls_files: Sequence[str] = ()) -> list[Session]:
    """Open connections. They share one endpoint, and therefore one flush per turn of the loop."""
    loop = asyncio.get_running_loop()
    where = Address(address)
    context = client_context(tls_files)
    if context is not None:
        context.set_alpn_protocols(["h2"])
    endpoint = Endpoint(
        loop,
        server=False,
        hooks=LoadHooks(over),
        base_headers=base_headers(where, tls=context is not None),
        message_bytes_max=ANSWER_BYTES_MAX,
        stream_window_bytes=STREAM_WINDOW_BYTES,
        connection_window_bytes=CONNECTION_WINDOW_BYTES,
    )
    made = [
        await loop.create_connection(lambda: Session(endpoint), where.host, where.port, ssl=context)
        for _ in range(count)
    ]
    return [session for _, session in made]


def close(sessions: Sequence[Session]) -> None:
    for session in sessions:
        session.flush()
        session.close()
