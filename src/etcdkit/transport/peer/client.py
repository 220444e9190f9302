"""Connections to a peer: dials them, keeps a pool of them, and checks the responses.

    connection = await dial(world, url)
    answer = await connections.fetch(url, head, body)   a small response as a whole, over a `ConnectionPool`

Rules
  * The head of a response is at most 64 KiB, and so is the body of a small response.
  * An idle connection is closed before the peer's timeout (5 s) ends, so a request seldom meets a connection that is
    being closed.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from etcdkit.base.go.urls import Url
from etcdkit.base.ids import format_id
from etcdkit.transport.http1.client import IdleConnections, IncomingAnswer
from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.http1.fetch import connect
from etcdkit.transport.http1.message import HttpAnswer
from etcdkit.transport.http1.request_head import format_head
from etcdkit.transport.peer.world import World

ANSWER_BODY_BYTES_MAX: Final = 64 * 1024
# Four posts of the pipeline at a time, and one probe.
POOLED_CONNECTIONS_MAX: Final = 5
USER_AGENT: Final = "etcdkit"


class PeerFailure(Exception):
    """A peer could not be reached, or its response is not that of a peer. The text goes to the log."""


class NotConnected(OSError):
    """A request failed before its first byte was sent."""


async def dial(world: World, url: Url) -> ClientConnection:
    """Return a new connection. Raise OSError or PeerFailure."""
    seconds = world.timeouts.dial_seconds
    try:
        return await connect(url, ClientConnection, tls=world.tls, dial_seconds=seconds)
    except TimeoutError:
        raise PeerFailure(f"dial {url.address}: i/o timeout") from None
    except ValueError as error:  # a name that cannot be looked up, such as a..b
        raise PeerFailure(f"dial {url.address}: {error}") from None


def request_head(world: World, url: Url, method: str, path: str, extra: Sequence[tuple[str, str]] = ()) -> bytes:
    """Return a request's head, with the headers that identify this member, and `extra`."""
    fields = {"Host": url.address, "User-Agent": USER_AGENT, **dict(world.identity.headers()), **dict(extra)}
    return format_head(method, path, fields.items())


async def wait_answer(reader: IncomingAnswer, seconds: float) -> HttpAnswer:
    """Return the response. Raise PeerFailure if the connection is lost, or if it takes longer than `seconds`."""
    try:
        async with asyncio.timeout(seconds):
            return await reader.wait()
    except TimeoutError:
        raise PeerFailure("i/o timeout while waiting for the response") from None
    except OSError as error:
        raise PeerFailure(str(error)) from None


class ConnectionPool:
    """Connection pool for one peer: reuses an idle connection, or opens a new one."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._idle = IdleConnections(POOLED_CONNECTIONS_MAX, world.timeouts.idle_seconds)
        self._busy: set[ClientConnection] = set()
        self._is_closed = False

    async def fetch(self, url: Url, head: bytes, body: bytes = b"") -> HttpAnswer:
        """Send a request and return the response. Raise PeerFailure or OSError."""
        try:
            connection = self._idle.take(url) or await dial(self._world, url)
        except (PeerFailure, OSError) as error:
            raise NotConnected(str(error)) from error
        if self._is_closed:
            connection.close()
            raise PeerFailure("the peer was removed")
        self._busy.add(connection)
        try:
            reader = IncomingAnswer(connection)
            connection.ask(head, reader, body, body_bytes_max=ANSWER_BODY_BYTES_MAX)
            async with asyncio.timeout(self._world.timeouts.write_seconds):
                await connection.wait_writable()
            return await wait_answer(reader, self._world.timeouts.answer_seconds)
        except TimeoutError:
            raise PeerFailure("i/o timeout while writing the request") from None
        finally:
            self._busy.discard(connection)
            self._idle.keep(url, connection)

    def close(self) -> None:
        """Close all connections, also busy ones."""
        self._is_closed = True
        self._idle.close()
        for connection in self._busy:
            connection.close()


def check_post_answer(answer: HttpAnswer, path: str, to: int) -> None:
    """Return if the peer accepted a POST. Raise RefusedAsRemoved or PeerFailure."""
    if answer.status in (200, 204):
        return
    if answer.status == 412 and answer.text in ("incompatible version", "cluster ID mismatch"):
        raise PeerFailure("cluster ID mismatch" if "cluster" in answer.text else "incompatible version")
    if answer.status == 412:
        raise PeerFailure(f"unhandled error {answer.text!r} when precondition failed")
    # 3.5.33 also answers 403 if the message was for another member than the one that has this URL now.
    if answer.status == 410 or (answer.status == 403 and "mismatch member" not in answer.text):
        raise RefusedAsRemoved
    raise PeerFailure(f"unexpected http status {answer.status} while posting {path} to {format_id(to)}: {answer.text}")


class RefusedAsRemoved(PeerFailure):
    """The peer says that this member was removed from the cluster."""

    def __init__(self) -> None:
        super().__init__("the member has been permanently removed from the cluster")
