"""TCP connections to other members, whose host names may take long to look up.

A look-up cannot be cancelled, and the event loop has only a few threads for them. A missing peer is dialled several
times a second, so its look-ups would queue up, and those of the other peers and the end of the process would wait
behind them. So each name has at most one look-up at a time, on a thread of its own that nobody has to wait for.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

ProtocolT = TypeVar("ProtocolT", bound=asyncio.Protocol)

# By loop as well: a forked process has none of its parent's threads.
_running: dict[tuple[asyncio.AbstractEventLoop, str], Future[list[str]]] = {}


async def connect_tcp(
    factory: Callable[[], ProtocolT], host: str, port: int, local_address: tuple[str, int] | None
) -> ProtocolT:
    """Connect to the first address of `host` that accepts. Raise OSError; ValueError for a name such as a..b."""
    loop = asyncio.get_running_loop()
    is_numeric = ":" in host or host.replace(".", "").isdecimal()
    errors: list[OSError] = []
    for address in [host] if is_numeric else await asyncio.wrap_future(_look_up(loop, host)):
        try:
            return (await loop.create_connection(factory, address, port, local_addr=local_address))[1]
        except OSError as error:
            errors.append(error)
    raise errors[0]


def _look_up(loop: asyncio.AbstractEventLoop, host: str) -> Future[list[str]]:
    key = loop, host
    if (shared := _running.get(key)) is not None:
        return shared
    result: Future[list[str]] = Future()
    result.set_running_or_notify_cancel()  # so a caller that gives up does not cancel it for the others

    def run() -> None:
        try:
            try:
                found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
            finally:
                del _running[key]
        except Exception as error:
            result.set_exception(error)
        else:
            result.set_result(list(dict.fromkeys(str(each[4][0]) for each in found)))

    _running[key] = result
    try:
        threading.Thread(target=run, name="name look-up", daemon=True).start()
    except RuntimeError as error:
        del _running[key]
        raise OSError(f"lookup {host}: {error}") from None
    return result
