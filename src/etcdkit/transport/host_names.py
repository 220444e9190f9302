"""Look-ups and TCP connections in an event loop. The loop's own look-ups are not used: see `dial.lookup`."""

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import zip_longest
from typing import Any

from etcdkit.transport.dial.lookup import find_places, is_numeric_host, start_lookup
from etcdkit.transport.grpc.aio_race import AsyncRace


async def connect_tcp[ProtocolT: asyncio.Protocol](
    factory: Callable[[], ProtocolT],
    host: str,
    port: int,
    local_address: tuple[str, int] | None = None,
    *,
    tcp_seconds: float | None = None,
) -> tuple[asyncio.Transport, ProtocolT]:
    """Connect to the address of `host` that accepts first. Raise OSError; ValueError for a name such as a..b.

    `tcp_seconds` limits the time after the look-up.
    """
    addresses = await find_addresses(host)
    async with asyncio.timeout(tcp_seconds):
        return await _connect_first(factory, addresses, port, local_address)


async def _connect_first[ProtocolT: asyncio.Protocol](
    factory: Callable[[], ProtocolT], addresses: list[str], port: int, local_address: tuple[str, int] | None
) -> tuple[asyncio.Transport, ProtocolT]:
    loop = asyncio.get_running_loop()
    if len(addresses) == 1:
        return await loop.create_connection(factory, addresses[0], port, local_addr=local_address)
    if local_address is not None:  # the error of an address of the other family says nothing about the peer
        addresses = sorted(addresses, key=lambda address: _family_of(address) != _family_of(local_address[0]))
    # Bare sockets race, because a protocol must see only one connection.
    sock = await _race_sockets(_alternate_families(addresses), port, local_address)
    # Not `create_connection`: if the connection ends at once, uvloop 0.22 and older leave its number in `sock`, which
    # later closes another file.
    return await loop.connect_accepted_socket(factory, sock)


async def _race_sockets(addresses: list[str], port: int, local_address: tuple[str, int] | None) -> socket.socket:
    """Return the socket that connects first. If none does, raise the error of the first address."""
    sockets: dict[str, socket.socket] = {}

    async def attempt(address: str) -> None:
        # asyncio turns off Nagle's algorithm only if the socket names its protocol.
        sock = sockets[address] = socket.socket(_family_of(address), socket.SOCK_STREAM, socket.IPPROTO_TCP)
        sock.setblocking(False)
        if local_address is not None:
            sock.bind(local_address)
        await asyncio.get_running_loop().sock_connect(sock, (address, port))

    race = AsyncRace(attempt)
    try:
        winner = await race.run(addresses)
        if winner is None:
            raise race.failures[addresses[0]]
        return sockets.pop(winner)
    finally:
        for sock in sockets.values():
            sock.close()


def _alternate_families(addresses: list[str]) -> list[str]:
    """Return IPv6 and IPv4 addresses in turn: a firewall often drops all of one family (RFC 8305, section 4)."""
    preferred = [address for address in addresses if _family_of(address) == _family_of(addresses[0])]
    others = [address for address in addresses if address not in preferred]
    return [address for pair in zip_longest(preferred, others) for address in pair if address is not None]


def _family_of(address: str) -> socket.AddressFamily:
    """Return the family of a result of `find_addresses`, where a name stands for a link-local IPv6 address."""
    return socket.AF_INET if is_numeric_host(address) and ":" not in address else socket.AF_INET6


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


def look_up[ResultT](job: partial[ResultT]) -> asyncio.Future[ResultT]:
    """Return the future result of a job of `dial.lookup`."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[ResultT] = loop.create_future()

    def settle(outcome: Any) -> None:
        if not future.cancelled():
            (future.set_exception if isinstance(outcome, Exception) else future.set_result)(outcome)

    # Not `asyncio.wrap_future`: it takes gevent's threads for the loop's own, and does not wake it.
    def report(outcome: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(settle, outcome)

    start_lookup(job, report, may_block=False)
    return future
