"""Connection draining: a member that stops sends its clients elsewhere, and answers the requests that it has accepted.

Rules
  * An HTTP/2 client gets GOAWAY, an HTTP/1.1 client `Connection: close`. Requests that cross this notice are served.
  * Draining ends when no request is in progress, and each client has disconnected or has had GRACE_SECONDS to react.
  * Nothing waits for open-ended requests such as watches. They are served until the end, and then get UNAVAILABLE.
    The gateway sends that as status 503, or as a stream's last message. A v2 wait ends without an event.
  * A waiting Lock or Campaign call keeps its key, for the client's retry at another member. Its end would delete the
    key, so it may end only when this member proposes nothing more.
  * With require-leader, such a call first deletes its key, and then fails. jetcd always sends that, and may not retry:
    its key would block the queue.

Before it drains, a member fails its health checks, and transfers its leadership, for at most the request timeout.
Afterwards it syncs its files, so with a frozen disk it exits only when the disk responds.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.base.log import log_warn
from etcdkit.pb.rpc_table import RPC_BY_NAME

# A round trip to a distant client. A gRPC client whose request comes later learns from the last GOAWAY to retry it.
GRACE_SECONDS: Final = 0.2
# Enough for two elections with the default timeout, and half of what `docker stop` allows.
DRAIN_SECONDS_MAX: Final = 5.0
# The last answers take a few turns. Only a client that does not read, or has sent half a request, needs this long.
LAST_ANSWERS_SECONDS_MAX: Final = 1.0
POLL_SECONDS: Final = 0.01

_OPEN_ENDED_RPCS: Final = (
    "Watch/Watch",
    "Lease/LeaseKeepAlive",
    "Lock/Lock",
    "Election/Campaign",
    "Election/Observe",
    "Health/Watch",
)
_OPEN_ENDED_GRPC_PATHS: Final = frozenset(RPC_BY_NAME[name].path for name in _OPEN_ENDED_RPCS)
# Of the JSON gateway and the dashboard. A keep-alive is not among them: HTTP clients send one request for each.
_OPEN_ENDED_HTTP_SUFFIXES: Final = (b"/watch", b"/lock/lock", b"/election/campaign", b"/election/observe")
_V2_WAIT_FIELDS: Final = frozenset((b"wait=true", b"wait=t", b"wait=1"))


class Drainable(Protocol):
    """The client connections of a member."""

    def announce_shutdown(self) -> None:
        """Tell the clients to go elsewhere. Called repeatedly, because some may still be in their TLS handshake."""

    def has_clients(self) -> bool: ...

    def is_busy(self) -> bool:
        """Return whether a request that is not open-ended is in progress, or a response is not sent yet."""


def is_open_ended(target: bytes) -> bool:
    """Return whether a request with this path and query may stay open for any length of time."""
    path, _, query = target.partition(b"?")
    if path.startswith(b"/v2/"):
        return not _V2_WAIT_FIELDS.isdisjoint(query.lower().split(b"&"))
    return path in _OPEN_ENDED_GRPC_PATHS or path.endswith(_OPEN_ENDED_HTTP_SUFFIXES)


async def drain(services: Drainable, fatal: asyncio.Future[BaseException], log: logging.Logger) -> None:
    """Wait until the connections can be closed without failing a request, or until the member fails."""
    loop = asyncio.get_running_loop()
    began = loop.time()
    while not fatal.done():
        # Read before the sleep: if the process stalls, it must still read its sockets before the grace period ends.
        elapsed = loop.time() - began
        services.announce_shutdown()
        await asyncio.sleep(POLL_SECONDS)
        if not services.is_busy() and (elapsed >= GRACE_SECONDS or not services.has_clients()):
            return
        if elapsed >= DRAIN_SECONDS_MAX:
            log_warn(log, "stopping with client requests still in progress", waited_seconds=DRAIN_SECONDS_MAX)
            return


async def wait_last_answers(is_answering: Callable[[], bool]) -> None:
    """Wait until the calls that were ended have written their errors."""
    # Counted, not timed: a process that stalls must still get its turns.
    for _ in range(round(LAST_ANSWERS_SECONDS_MAX / POLL_SECONDS)):
        if not is_answering():
            return
        await asyncio.sleep(POLL_SECONDS)
