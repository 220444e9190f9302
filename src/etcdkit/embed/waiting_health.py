"""The health of a member that has no server yet, because it waits for its peers in auto-join or self-repair.

It is alive: a restart would only begin the wait or the download again.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence

from etcdkit.api.ops.app import build_metrics_app
from etcdkit.api.ops.source import RaisedAlarm
from etcdkit.base.ids import NO_MEMBER
from etcdkit.server.metrics.families import FAMILIES
from etcdkit.server.metrics.source import HealthCounts
from etcdkit.server.metrics.text_format import MetricsPage, build_family
from etcdkit.transport.http1.server import HttpServer


class WaitingHealth:
    """Implements `api.ops.source.HealthSource`."""

    def __init__(self) -> None:
        self.health = HealthCounts()

    def is_starting(self) -> bool:
        return True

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


def build_waiting_server(log: logging.Logger, loop: asyncio.AbstractEventLoop) -> HttpServer:
    return HttpServer(build_metrics_app(WaitingHealth(), log), loop=loop)
