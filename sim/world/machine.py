"""A simulated machine whose member has --auto-join: its flags, its volume, and its process.

Each process begins with the shipped start (host.py). Then it is an ordinary member, which has itself promoted if it is
a learner, and watches for a former cluster.
"""

import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from etcdkit.base.invariant import MemberRemoved
from etcdkit.embed.auto_join.former_cluster import watch_for_former_cluster
from etcdkit.embed.auto_join.promotion import wait_promoted
from etcdkit.embed.peer_api import build_peer_api
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.tickets import SecondCluster, give_up_ticket
from etcdkit.server.requests.listener import ApiListener
from etcdkit.transport.http1.fetch import BODY_BYTES_MAX
from sim.world.cluster_client import VirtualClusterClient, with_cluster_api
from sim.world.context import Context
from sim.world.disk import Disk
from sim.world.host import SimulatedHost
from sim.world.http import Application
from sim.world.process import SimulatedProcess
from sim.world.volume import Volume


@dataclass(kw_only=True)
class AbsentVolume:
    member_id: int
    volume: Volume
    is_given_up: bool = False  # meanwhile its machine has asked for the removal of an id


@dataclass(kw_only=True, eq=False)
class Machine:
    number: int  # of its host
    config: Config
    address: int  # on the virtual network: its newest member id
    volume: Volume = field(default_factory=Volume)
    starting: SimulatedHost | None = None
    absent: AbsentVolume | None = None
    is_off: bool = False
    is_neighbour: bool = False  # it is meant for another cluster than the first machines


class JoinedProcess(SimulatedProcess):
    """The member that `host` has opened. `check_removal` gets the number of the machine that asks, and the id."""

    def __init__(
        self,
        context: Context,
        machine: Machine,
        host: SimulatedHost,
        incarnation: int,
        disk: Disk,
        rng: random.Random,
        on_exit: Callable[[SimulatedProcess], None],
        check_removal: Callable[[int, int], None],
    ) -> None:
        self._machine, self._host = machine, host
        self._check_removal = check_removal
        super().__init__(context, machine.address, incarnation, disk, rng, on_exit)
        give_up_ticket(host.tickets, disk.cluster_id)

    @property
    def number(self) -> int:
        return self._machine.number

    async def _run(self, listener: ApiListener) -> None:
        host, server = self._host, self.server
        ask = partial(self._context.http.fetch, self.member_id, self.loop, body_bytes_max=BODY_BYTES_MAX)
        server.tasks.start(watch_for_former_cluster(server, host.config.cluster_token, host.tickets, ask, host.log))
        with suppress(MemberRemoved, SecondCluster):  # see `_end`
            await super()._run(listener)
            server.tasks.start(wait_promoted(server, VirtualClusterClient(ask, self.number), host.log))

    def _end(self, fatal: Any) -> None:
        if isinstance(fatal.result(), SecondCluster):
            self._context.trace.add(self.member_id, "second", "it has founded a second cluster, and stops")
            self._on_exit(self)
        super()._end(fatal)

    def _build_application(self) -> Application:
        peer_api = build_peer_api(self.server, self._host.tickets.load().founders, self._host.config.cluster_token)
        return with_cluster_api(peer_api, self.server, self._check_removal)
