"""The first seconds of a cluster with --initial-root-password-file. Members start in any order, and faults hit them.

Members may have different passwords, or --auto-join, or lack the flag. An operator may disable authentication as soon
as a member serves. There are no other clients, so this short run follows the usual one of its seed.

Checks, in addition to those of Raft
  * A member with the flag serves only with authentication on, unless the operator has disabled that.
  * After the faults, all members serve. Authentication is on, or it is off if the operator was told so.
  * Root has one of the passwords, and exactly the members with another one warn.
"""

import asyncio
import logging
import random
from dataclasses import replace
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.initial_root import USUAL_HASH_PREFIX, InitialRoot
from etcdkit.pb import rpc_pb2
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.state.auth.grants import ROOT
from etcdkit.state.auth.records import AuthRecords
from etcdkit.state.members import Member
from etcdkit.state.request import proposal as kinds
from sim.faults.auto_join_nemesis import AutoJoinNemesis
from sim.faults.cues import MemberAction
from sim.faults.nemesis import Nemesis
from sim.faults.planted import NO_FAULTS
from sim.settings import CRASH, PARTITION, PAUSE, SLOW_APPLY, STALLED_LINK, TORN_WRITE, Ambush, Settings
from sim.trace import Trace
from sim.workloads.requests import ClientOperation
from sim.world.auto_join import AutoJoinCluster
from sim.world.clock import Schedule, as_any
from sim.world.cluster import OperatorRequest, SimulatedCluster
from sim.world.disk import CLUSTER_ID, Disk, fresh_disk
from sim.world.host import StepHandler
from sim.world.process import SimulatedProcess

# The seeds that end in this digit have this run.
INITIAL_ROOT_DIGIT: Final = 5
CHAOS_SECONDS: Final = 8.0
HEALING_SECONDS: Final = 300.0
# Longer than the timeout of a request: an entry that is still on its way arrives in this time.
PEACE_SECONDS: Final = 8.0
TROUBLES: Final = (CRASH, CRASH, CRASH, TORN_WRITE, PAUSE, STALLED_LINK, SLOW_APPLY, PARTITION)
# Each entry is a step, at which an ambush may strike.
STEPS: Final = (MemberAction.APPEND, MemberAction.COMMIT)


class PlainHasher:
    """Replaces `PasswordHasher`, which has threads and random salts."""

    async def hash(self, password: bytes) -> bytes:
        return USUAL_HASH_PREFIX + password

    async def matches(self, password: bytes, known: bytes) -> bool:
        return known[len(USUAL_HASH_PREFIX) :] == password

    def close(self) -> None:
        """It has no threads."""


class InitialRootCluster(SimulatedCluster):
    """See the top of the file."""

    def _found(self) -> None:
        self._choose_flags(may_be_mixed=not self.settings.auto_join)
        if self.settings.auto_join:
            super()._found()
            return
        numbers = range(1, self.settings.members + 1)
        members = tuple([Member(id=each, name=f"m{each}", peer_urls=(self._make_url(),)) for each in numbers])
        for member in members:
            new_cluster = NewCluster(member_id=member.id, cluster_id=CLUSTER_ID, members=members)
            self._add_disk(member, fresh_disk(new_cluster.entries(), new_cluster.hard_state()))
            self.schedule.call_later(self.rng.expovariate(self.rng.choice((0.5, 20.0))), self.start, member.id)

    def _choose_flags(self, *, may_be_mixed: bool) -> None:
        rng, numbers = self.rng, range(1, self.settings.members + 1)
        # Members without the flag publish themselves at once, and a snapshot has only the names of published members.
        is_mixed = may_be_mixed and self.settings.snapshot_count > 100
        flagged = rng.sample(numbers, rng.randint(1, len(numbers))) if is_mixed else numbers
        self.passwords = {number: rng.choice((b"one", b"two")) for number in flagged}
        self.disabling: list[OperatorRequest] = []
        self._will_disable = rng.random() < 0.4
        self._served: set[int] = set()  # incarnations
        self._warned: set[int] = set()

    def _make_process(self, member: int, disk: Disk, rng: random.Random) -> SimulatedProcess:
        process = super()._make_process(member, disk, rng)
        server, password = process.server, self.passwords.get(process.number)

        def note(step: str) -> None:
            self.trace.add(member, "step", step)
            if "another password" in step:
                self._warned.add(process.incarnation)

        async def prepare() -> None:
            if password is not None:
                await InitialRoot(server, password).run()
                self._on_serving(process)
            self._served.add(process.incarnation)

        server.passwords, server.log, process.prepare = as_any(PlainHasher()), logging.Logger("root"), prepare
        server.log.addHandler(StepHandler(note))
        return process

    def _on_serving(self, process: SimulatedProcess) -> None:
        server = process.server

        async def disable() -> None:
            # The client ports open after a member has published itself.
            while not any(member.client_urls for member in server.membership.get_members()):
                await asyncio.sleep(0.01)
            await server.service.call(kinds.AUTH_DISABLE, rpc_pb2.AuthDisableRequest(), server.auth.own_auth_info)

        if not server.auth.is_enabled and not self.disabling:
            self.schedule.fail(InvariantError(f"{process.member_id} serves anonymous clients"))
        elif self._will_disable and not self.disabling:
            self.disabling.append(self.ask_member(process, "auth disable", disable))

    def ask(self, member: int, operation: ClientOperation) -> bool:
        """Refuse the clients that come with some faults: they would enter behind the ports."""
        return False

    def do_all_serve(self) -> bool:
        return sum(process.incarnation in self._served for process in self.running()) == self.settings.members

    def check_outcome(self) -> None:
        for process in self.running():
            is_enabled, password = process.server.auth.is_enabled, self.passwords.get(process.number)
            if is_enabled and any(request.has_succeeded for request in self.disabling):
                raise InvariantError(f"{process.member_id} has authentication on again after `auth disable`")
            if self.disabling:
                continue
            known = AuthRecords(process.backend).get_user(ROOT).password[len(USUAL_HASH_PREFIX) :]
            if not is_enabled or known not in self.passwords.values():
                raise InvariantError(f"{process.member_id} is open, or has a password that no member was given")
            if (process.incarnation in self._warned) != (password not in (None, known)):
                raise InvariantError(f"{process.member_id} has {password!r} and root {known!r}: the warning is wrong")


class JoiningRootCluster(InitialRootCluster, AutoJoinCluster):
    """The same with --auto-join."""


def has_initial_root(seed: int) -> bool:
    return seed % 10 == INITIAL_ROOT_DIGIT


def run_initial_root(usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
    """Run with the timing and the limits of `usual`. Raise the fault."""
    has_auto_join = rng.random() < 0.25
    settings = replace(
        usual,
        auto_join=has_auto_join,
        members=max(3, usual.members) if has_auto_join else usual.members,
        step_fault_share=0.15,
        troubles=TROUBLES,
        trouble_seconds=rng.choice((1.0, 4.0)),
        ambushes=tuple([Ambush(cue, TROUBLES, rng.choice((0.3, 2.0))) for cue in STEPS]),
        rare_troubles=(),
        snapshot_count=rng.choice((3, 10_000, 10_000)),
        flags=(),
        pre_vote=True,
        replay_seconds=0.0,
        auto_compaction_seconds=0.0,
    )
    cluster = (JoiningRootCluster if has_auto_join else InitialRootCluster)(settings, rng, schedule, trace, NO_FAULTS)
    try:
        nemesis = AutoJoinNemesis(cluster, rng) if isinstance(cluster, AutoJoinCluster) else Nemesis(cluster, rng)
        nemesis.start()
        schedule.run_until(CHAOS_SECONDS)
        nemesis.stop()
        if not schedule.run_until(schedule.now + HEALING_SECONDS, cluster.do_all_serve):
            if isinstance(cluster, AutoJoinCluster) and cluster.is_beyond_repair():
                return
            raise InvariantError(f"not all members serve within {HEALING_SECONDS:.0f} s of peace")
        schedule.run_until(schedule.now + PEACE_SECONDS)
        cluster.check_outcome()
    finally:
        cluster.end()
