"""A simulated machine whose member has --auto-join: its files, and its processes with and without data.

    no data     WaitingProcess    embed.auto_join.newcomer decides; only its peer port is served
    data        JoinedProcess     an ordinary member, which has itself promoted if it is a learner

The decisions are the shipped code. Only the client is the simulator's own: its requests cross the virtual network as
HTTP, and enter the other member behind the gRPC API.
"""

import json
import logging
import random
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import JSONResponse

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import MemberRemoved
from etcdkit.embed.auto_join.former_cluster import watch_for_former_cluster
from etcdkit.embed.auto_join.newcomer import Newcomer
from etcdkit.embed.auto_join.promotion import wait_promoted
from etcdkit.embed.peer_api import build_peer_api
from etcdkit.embed.start.tickets import SecondCluster, Tickets, give_up_ticket
from etcdkit.embed.start.waiter import Waiter
from etcdkit.embed.start.waiting_app import build_waiting_app
from etcdkit.server.bootstrap.join_cluster import RemoteCluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members import Member
from etcdkit.transport.http1.fetch import BODY_BYTES_MAX, HttpAnswer
from sim.world.clock import ProcessLoop
from sim.world.context import Context
from sim.world.disk import Disk
from sim.world.http import Application
from sim.world.process import SimulatedProcess

CLUSTER_PATH: Final = "/cluster"
# Shorter than a member's own limit, so that changes also take effect after their client has given up.
CALL_SECONDS_MAX: Final = 3.0


@dataclass(kw_only=True)
class AbsentVolume:
    member_id: int
    disk: Disk
    tickets: Tickets
    is_given_up: bool = False  # meanwhile its machine has asked for the removal of an id


@dataclass(kw_only=True, eq=False)
class Machine:
    """Implements `tickets.TicketStore`. `number` is that of its host name."""

    number: int
    identity: Identity  # its command line
    address: int  # on the virtual network: its newest member id
    log: logging.Logger
    tickets: Tickets = field(default_factory=Tickets)
    waiting: WaitingProcess | None = None
    absent: AbsentVolume | None = None
    is_off: bool = False
    is_neighbour: bool = False  # it is meant for another cluster than the first machines

    def load(self) -> Tickets:
        return self.tickets

    def save(self, tickets: Tickets) -> None:
        self.tickets = tickets


def peer_url(number: int) -> str:
    return f"http://member-{number}:2380"


class VirtualClusterClient:
    """Implements `steps.ClusterClient`, and `version_check.Ask` by `ask`."""

    def __init__(self, context: Context, machine: Machine, loop: ProcessLoop) -> None:
        self._http, self._machine, self._loop = context.http, machine, loop

    async def ask(self, url: str, *, timeout_seconds: float | None, body: bytes = b"") -> HttpAnswer:
        return await self._http.fetch(
            self._machine.address,
            self._loop,
            url,
            body=body,
            timeout_seconds=timeout_seconds or CALL_SECONDS_MAX,
            body_bytes_max=BODY_BYTES_MAX,
        )

    async def _call(self, url: str, request: Mapping[str, object]) -> tuple[int, tuple[Member, ...]]:
        try:
            body = json.dumps({"by": self._machine.number, **request}).encode()
            answer = await self.ask(url + CLUSTER_PATH, timeout_seconds=CALL_SECONDS_MAX, body=body)
        except OSError as error:
            raise EtcdError(str(error) or "timeout") from None
        if answer.status != 200:
            raise EtcdError(answer.body.decode())
        number, members = json.loads(answer.body)
        return number, tuple(map(Member.from_json, members))

    async def list_members(self, url: str) -> RemoteCluster:
        cluster_id, members = await self._call(url, {})
        return RemoteCluster(cluster_id=cluster_id, members=members)

    async def add_learner(self, url: str, peer_urls: Sequence[str]) -> tuple[int, tuple[Member, ...]]:
        return await self._call(url, {"add": list(peer_urls)})

    async def remove(self, url: str, member_id: int) -> None:
        await self._call(url, {"remove": member_id})

    async def promote(self, url: str, member_id: int) -> None:
        await self._call(url, {"promote": member_id})


class WaitingProcess:
    """A process without data. `on_decided` gets the identity with which it would open its files."""

    def __init__(
        self, context: Context, machine: Machine, rng: random.Random, on_decided: Callable[[Identity], None]
    ) -> None:
        rate = 1.0 + context.settings.clock_skew * (2 * rng.random() - 1)
        self.loop = ProcessLoop(context.schedule, rate=rate, on_killed=lambda: None)
        self.client = client = VirtualClusterClient(context, machine, self.loop)

        def begin() -> None:
            self.newcomer = Newcomer(
                machine.identity,
                ServerSettings(),
                store=machine,
                ask=client.ask,
                client=client,
                rng=rng,
                log=machine.log,
            )
            self.application = build_waiting_app(self.newcomer.describe, self.newcomer.note_call)
            deciding = self.loop.create_task(self.newcomer.decide(Waiter(machine.log)))
            deciding.add_done_callback(lambda task: on_decided(task.result()))

        self.loop.enter(begin)


class JoinedProcess(SimulatedProcess):
    """A process with data. `check_removal` gets the number of the machine that asks, and the id to remove."""

    def __init__(
        self,
        context: Context,
        machine: Machine,
        incarnation: int,
        disk: Disk,
        rng: random.Random,
        on_exit: Callable[[SimulatedProcess], None],
        check_removal: Callable[[int, int], None],
    ) -> None:
        self._machine = machine
        self._check_removal = check_removal
        super().__init__(context, machine.address, incarnation, disk, rng, on_exit)
        give_up_ticket(machine)

    @property
    def number(self) -> int:
        return self._machine.number

    async def _run(self, listener: ApiListener) -> None:
        machine, server = self._machine, self.server
        client = VirtualClusterClient(self._context, machine, self.loop)
        token = machine.identity.initial_cluster_token
        server.tasks.start(watch_for_former_cluster(server, token, machine, client.ask, machine.log))
        with suppress(MemberRemoved, SecondCluster):  # see `_end`
            await super()._run(listener)
            server.tasks.start(wait_promoted(server, client, machine.log))

    def _end(self, fatal: Any) -> None:
        if isinstance(fatal.result(), SecondCluster):
            self._context.trace.add(self.member_id, "second", "it has founded a second cluster, and stops")
            self._on_exit(self)
        super()._end(fatal)

    def _build_application(self) -> Application:
        machine = self._machine
        peer_api = build_peer_api(self.server, machine.tickets.founders, machine.identity.initial_cluster_token)

        async def serve(scope: Any, receive: Any, send: Any) -> None:
            if scope["path"] != CLUSTER_PATH:
                return await peer_api(scope, receive, send)
            try:
                number, members = await self._administer(await Request(scope, receive).json())
                response = JSONResponse([number, [member.to_json() for member in members]])
            except EtcdError as error:
                response = JSONResponse(error.text, 500)
            await response(scope, receive, send)

        return serve

    async def _administer(self, request: Mapping[str, Any]) -> tuple[int, Sequence[Member]]:
        """Do what api.v3.cluster does."""
        server, changes = self.server, self.server.cluster.reconfiguration
        if "add" in request:
            newcomer, members = await changes.add_member(request["add"], is_learner=True)
            return newcomer.id, members
        if "remove" in request:
            self._check_removal(request["by"], request["remove"])
            return 0, await changes.remove_member(request["remove"], recheck=always_permitted)
        if "promote" in request:
            return 0, await changes.promote_member(request["promote"], recheck=always_permitted)
        await server.service.wait_linearizable()
        return server.cluster_id, server.membership.get_members()
