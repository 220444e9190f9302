"""TCP connections from an event loop to servers, whose host names may take long to look up.

A look-up cannot be cancelled, and the event loop has only a few threads for them. A missing peer is dialled several
times a second, so its look-ups would queue up, and those of the other peers and the end of the process would wait
behind them. So each name has at most one look-up at a time, on a daemon thread of its own.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, TypeVar

from etcdkit.base.numeric_host import is_numeric_host
from etcdkit.transport.dial.lookup import find_places

ProtocolT = TypeVar("ProtocolT", bound=asyncio.Protocol)
ResultT = TypeVar("ResultT")

# By loop as well: a forked process has none of its parent's threads.
_running: dict[tuple[asyncio.AbstractEventLoop, Callable[[], object]], Future[Any]] = {}


async def connect_tcp(
    factory: Callable[[], ProtocolT], host: str, port: int, local_address: tuple[str, int] | None = None
) -> tuple[asyncio.Transport, ProtocolT]:
    """Connect to the first address of `host` that accepts. Raise OSError; ValueError for a name such as a..b."""
    loop = asyncio.get_running_loop()
    addresses = await find_addresses(host)
    if local_address is not None:  # the error of an address of the other family says nothing about the peer
        addresses = sorted(addresses, key=lambda address: (":" in address) != (":" in local_address[0]))
    errors: list[OSError] = []
    for address in addresses:
        try:
            return await loop.create_connection(factory, address, port, local_addr=local_address)
        except OSError as error:
            errors.append(error)
    raise errors[0]


async def find_addresses(host: str) -> list[str]:
    """Raise OSError; UnicodeError for a name such as a..b."""
    return [host] if is_numeric_host(host) else await look_up(asyncio.get_running_loop(), _FindAddresses(host))


@dataclass(frozen=True, slots=True)
class _FindAddresses:
    host: str

    def __call__(self) -> list[str]:
        places = [place for _, place in find_places(self.host, None)]
        # A link-local address needs its interface, and uvloop keeps that only if it looks the name up itself.
        return list(dict.fromkeys(self.host if any(place[3:]) else str(place[0]) for place in places))


def look_up(loop: asyncio.AbstractEventLoop, job: Callable[[], ResultT]) -> asyncio.Future[ResultT]:
    """Run `job` on a thread, or wait for an equal job that is running."""
    key = loop, job
    if (shared := _running.get(key)) is not None:
        return asyncio.wrap_future(shared, loop=loop)
    result: Future[ResultT] = Future()
    result.set_running_or_notify_cancel()  # so a caller that gives up does not cancel it for the others

    def run() -> None:
        try:
            try:
                found = job()
            finally:
                del _running[key]
        except Exception as error:
            result.set_exception(error)
        else:
            result.set_result(found)

    _running[key] = result
    try:
        threading.Thread(target=run, name="name look-up", daemon=True).start()
    except RuntimeError as error:
        del _running[key]
        result.set_exception(OSError(f"lookup: {error}"))
    return asyncio.wrap_future(result, loop=loop)
