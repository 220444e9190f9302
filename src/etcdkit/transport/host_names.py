"""Look-ups and TCP connections in an event loop. The loop's own look-ups are not used: see `dial.lookup`."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from etcdkit.transport.dial.lookup import find_places, is_numeric_host, start_lookup

ProtocolT = TypeVar("ProtocolT", bound=asyncio.Protocol)
ResultT = TypeVar("ResultT")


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
    """Return what to give to `create_connection`, in the system's order. Raise OSError; UnicodeError for a..b."""
    if is_numeric_host(host):
        return [host]
    # A link-local address needs its interface, and uvloop keeps that only if it looks the name up itself.
    places = await look_up(partial(find_places, host, None))
    return list(dict.fromkeys(host if any(place[3:]) else str(place[0]) for _, place in places))


async def resolve(host: str) -> list[str]:
    """Return the IP addresses of a host; as in Go, those of IPv4 first. Raise OSError; UnicodeError for a..b."""
    places = await look_up(partial(find_places, host, None))
    return sorted((str(place[0]) for _, place in places), key=lambda address: ":" in address)


def look_up(job: partial[ResultT]) -> asyncio.Future[ResultT]:
    """Return the future result of a job of `dial.lookup`."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[ResultT] = loop.create_future()

    def settle(outcome: Any) -> None:
        if not future.cancelled():
            (future.set_exception if isinstance(outcome, Exception) else future.set_result)(outcome)

    # Not `asyncio.wrap_future`: in newer Pythons it takes gevent's threads for the loop's own, and does not wake it.
    def report(outcome: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(settle, outcome)

    start_lookup(job, report, may_block=False)
    return future
