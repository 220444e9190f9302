"""The health of a member that has no server yet, because it waits for its peers.

It is alive: a restart would only begin the wait or the download again. It is not ready, and says why. Its client ports
serve these checks, too, because `etcdctl doctor` knows no other port of a member that lists no members.
"""

import asyncio
import logging
from collections.abc import Sequence

from starlette.types import Receive, Scope, Send

from etcdkit.api.ops.app import build_metrics_app
from etcdkit.api.ops.responses import error_response
from etcdkit.api.ops.source import STARTING_TEXT, RaisedAlarm
from etcdkit.base.ids import NO_MEMBER
from etcdkit.embed.start.waiter import Waiter
from etcdkit.server.metrics.families import FAMILIES
from etcdkit.server.metrics.source import HealthCounts
from etcdkit.server.metrics.text_format import MetricsPage, build_family
from etcdkit.transport.http1.server import HttpServer


class WaitingHealth:
    """Implements `api.ops.source.HealthSource`."""

    def __init__(self, waiter: Waiter) -> None:
        self._waiter = waiter
        self.health = HealthCounts()

    def is_starting(self) -> bool:
        return True

    def wait_reason(self) -> str:
        return self._waiter.status

    def alarms(self) -> Sequence[RaisedAlarm]:
        return ()

    def leader_id(self) -> int:
        return NO_MEMBER

    def is_learner(self) -> bool:
        return False

    async def check_read(self, *, serializable: bool) -> None:
        assert serializable, "only liveness is checked while a member starts"

    def metrics_text(self) -> bytes:
        """Return the one metric that is known, and that alerts need."""
        (family,) = (each for each in FAMILIES if each.name == "etcd_server_has_leader")
        return MetricsPage().text([build_family(family.name, family.kind, family.help, 0)])


class HeldConnections:
    """Implements `ProtocolServer`, and answers nothing. A gRPC client that is turned away dials less and less often."""

    def __init__(self) -> None:
        self._transports: set[asyncio.BaseTransport] = set()

    def connection(self) -> asyncio.Protocol:
        return _Held(self._transports)

    def connection_count(self) -> int:
        return len(self._transports)

    def abort(self) -> None:
        for transport in list(self._transports):
            transport.close()


class _Held(asyncio.Protocol):
    def __init__(self, transports: set[asyncio.BaseTransport]) -> None:
        self._transports = transports

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        self._transports.add(transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transports.discard(self._transport)


class WaitingServers:
    """The servers of the metrics ports and of the client ports."""

    def __init__(self, waiter: Waiter, log: logging.Logger, loop: asyncio.AbstractEventLoop) -> None:
        checks = build_metrics_app(WaitingHealth(waiter), log)

        async def serve_client(scope: Scope, receive: Receive, send: Send) -> None:
            # Without /metrics: tools take a member that has them at its client port for a running one.
            is_check = scope["path"].startswith(("/health", "/livez", "/readyz"))
            await (checks if is_check else error_response(STARTING_TEXT, 503))(scope, receive, send)

        self.monitors = HttpServer(checks, loop=loop)
        self.clients = HttpServer(serve_client, loop=loop)
        self.grpc = HeldConnections()

    def abort(self) -> None:
        self.monitors.abort()
        self.clients.abort()
        self.grpc.abort()
