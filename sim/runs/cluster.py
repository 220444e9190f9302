"""Runs one seed, from the first event to the verdict.

    chaos      clients send requests, watchers watch, the nemesis causes faults
    healing    all faults end: within 30 virtual seconds there must be a leader, and then answers from every member
    verdict    histories, watches, states and logs are checked against the model

The seed decides everything. A fault is reported with the end of the trace.
"""

import random
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from sim.checks.rules.alarms import check_alarms
from sim.checks.rules.damage import check_last_write
from sim.checks.rules.snapshots import has_recent_snapshot, has_short_log
from sim.checks.verdict import judge, list_leases
from sim.faults.auto_join_nemesis import AutoJoinNemesis
from sim.faults.cues import Rare
from sim.faults.nemesis import Nemesis
from sim.faults.planted import NO_FAULTS, Faults
from sim.faults.second_cluster import add_neighbour, found_again
from sim.runs.founding import has_founding, run_founding
from sim.runs.initial_root import has_initial_root, run_initial_root
from sim.runs.log_histories import check_log_history
from sim.runs.lone_store import LoneStore, has_lone_store
from sim.runs.restores import has_restores, run_restores
from sim.runs.volumes import has_volumes, run_volumes
from sim.settings import (
    MEMBERS,
    NEIGHBOUR,
    TRANSFER,
    Settings,
    choose_settings,
    has_auto_join,
    has_corrupt_stores,
    has_failing_disks,
    has_versions,
    with_auto_join,
    with_corrupt_stores,
    with_failing_disks,
    with_quota,
    with_versions,
)
from sim.swarm import vary
from sim.trace import Trace
from sim.workloads.client import SimulatedClient
from sim.workloads.requests import (
    ALL_KEYS,
    OK,
    LeaseGrant,
    LeaseQuery,
    LeaseRevoke,
    Put,
    Range,
    Renew,
    Request,
)
from sim.workloads.versions import VersionOperator
from sim.workloads.watch_client import WatchClient
from sim.world.auto_join import AutoJoinCluster
from sim.world.clock import Schedule
from sim.world.cluster import OperatorRequest, SimulatedCluster
from sim.world.process import SimulatedProcess
from sim.world.self_repair import RepairingCluster

# Time for the cluster to recover. Usually it takes one election. Without pre-vote, two voters whose clocks differ may
# need many: each refused request for a vote delays the one that would be granted.
HEALING_SECONDS: Final = 30.0
# Enough for a thousand entries, one per message.
CATCHING_UP_SECONDS: Final = 120.0
# Machines with --auto-join join one after the other, each with the whole log.
JOIN_WAIT_SECONDS: Final = 15.0
JOIN_WAITS_MAX: Final = 20
# After the recovery, clients go on for this time without faults.
PEACE_SECONDS: Final = 1.0
# Then each member gets this many attempts to answer a request.
PROBES_MAX: Final = 3
# Longer than the timeout of a request.
OPERATOR_SECONDS: Final = 10.0
# One of so many seeds also reads WALs that no member has written: so many of each kind.
OWN_LOGS_EVERY: Final = 5
OWN_LOGS: Final = 8
# Most faults that one run reports.
FAULTS_TOLD_MAX: Final = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of a seed. `fault` is empty if there is none."""

    seed: int
    fault: str
    digest: str
    tail: list[str]
    events: int
    operations: int
    counts: dict[str, int]
    rare_states: frozenset[Rare]


def run_seed(
    seed: int, *, faults: Faults = NO_FAULTS, settings: Settings | None = None, tail_lines: int = 60
) -> Outcome:
    """Run one seed; `settings` replace those that the seed would choose."""
    run = Run(seed, faults, settings)
    fault = run.find_fault()
    return Outcome(
        seed=seed,
        fault=fault,
        digest=run.trace.digest(),
        tail=run.trace.lines(tail_lines) if fault else [],
        events=run.schedule.number,
        operations=len(run.cluster.operations) if run.cluster is not None else 0,
        counts=dict(run.trace.counts),
        rare_states=frozenset(run.cluster.cues.rare_counts if run.cluster is not None else ()),
    )


class Fault(Exception):
    """Ends the run; the text says what is wrong."""


class Run:
    """See the top of the file."""

    def __init__(self, seed: int, faults: Faults = NO_FAULTS, settings: Settings | None = None) -> None:
        self._rng = random.Random(seed)
        chosen = vary(choose_settings(random.Random(self._rng.random())), random.Random(f"swarm {seed}"))
        if has_auto_join(seed):
            chosen = with_auto_join(chosen, random.Random(f"auto-join {seed}"))
        elif has_versions(seed):
            chosen = with_versions(chosen, random.Random(f"versions {seed}"))
        elif has_corrupt_stores(seed):
            chosen = with_corrupt_stores(chosen)
        elif has_failing_disks(seed):
            chosen = with_failing_disks(chosen)
        self.settings = settings or with_quota(chosen, random.Random(f"quota {seed}"))
        self.schedule = Schedule()
        self.trace = Trace(self.schedule)
        self._faults = faults
        self._has_initial_root = settings is None and has_initial_root(seed)
        self._has_founding = settings is None and has_founding(seed)
        self._has_restores = settings is None and has_restores(seed)
        self._has_volumes = settings is None and has_volumes(seed)
        self._log_rng = random.Random(f"logs {seed}") if settings is None and seed % OWN_LOGS_EVERY == 0 else None
        self._has_lone_store = settings is None and has_lone_store(seed)
        self.cluster: SimulatedCluster | None = None

    def find_fault(self) -> str:
        """Run to the end; return what is wrong, or an empty text."""
        try:
            self._run()
            if self._has_initial_root:
                self._run_extra("new root", run_initial_root)
            if self._has_founding:
                self._run_extra("founding", run_founding)
            if self._has_restores:
                self._run_extra("restores", run_restores)
            if self._has_volumes:
                self._run_extra("volumes", run_volumes)
            if self._log_rng is not None:
                _check_own_logs(self._log_rng)
            if self._has_lone_store:
                self._run_extra("lone store", lambda *arguments: LoneStore(*arguments).run())
        except Fault as fault:
            return str(fault)
        except Exception as error:  # any error of a member or a check is a fault
            return f"{type(error).__name__}: {error}"
        finally:
            if self.cluster is not None:
                self.cluster.end()
        return ""

    def _run(self) -> None:
        cluster = self.cluster = self._choose_cluster()(
            self.settings, random.Random(self._rng.random()), self.schedule, self.trace, self._faults
        )
        self._add_clients(cluster)
        rng = random.Random(self._rng.random())
        nemesis = self._make_nemesis(cluster, rng)
        nemesis.start()
        operator = VersionOperator(cluster, random.Random(rng.random())) if self.settings.founding_versions else None
        if operator is not None:
            operator.start()
        self._run_chaos()
        nemesis.stop()
        if isinstance(cluster, AutoJoinCluster) and not self._wait_joined(cluster):
            self.trace.add(0, "disks lost")
            return
        try:
            if operator is not None:
                operator.stop()
                self._wait("the change of version did not end", operator.is_done, CATCHING_UP_SECONDS)
                operator.end()
            self._heal(cluster)
        except Fault:
            if not (cluster.processes and cluster.has_lost_quorum_by_race()):
                raise
            self.trace.add(0, "stranded")
        else:
            if faults := judge(cluster):
                raise Fault("\n".join(faults[:FAULTS_TOLD_MAX]))
            if isinstance(cluster, AutoJoinCluster) and self.settings.second_cluster:
                self.trace.add(0, self.settings.second_cluster)
                (add_neighbour if self.settings.second_cluster == NEIGHBOUR else found_again)(cluster, rng)
            elif self.settings.alarm_share:
                check_alarms(next(iter(cluster.processes.values())).server.state.applier)

    def _run_extra(self, name: str, run: Callable[[Settings, random.Random, Schedule, Trace], None]) -> None:
        """Add a short run, with a time of its own. After a fault, its trace replaces that of the first."""
        schedule, first = Schedule(), self.trace
        self.trace = Trace(schedule)
        run(self.settings, self._rng, schedule, self.trace)
        first.add(0, name, self.trace.digest())
        self.trace = first

    def _choose_cluster(self) -> type[SimulatedCluster]:
        if self.settings.auto_join:
            return AutoJoinCluster
        return RepairingCluster if self.settings.has_corrupt_stores else SimulatedCluster

    def _make_nemesis(self, cluster: SimulatedCluster, rng: random.Random) -> Nemesis:
        return AutoJoinNemesis(cluster, rng) if isinstance(cluster, AutoJoinCluster) else Nemesis(cluster, rng)

    def _run_chaos(self) -> None:
        """Let the nemesis and the clients work. Tests of rare cases play a script here instead."""
        self.schedule.run_until(self.settings.chaos_seconds)

    def _wait_joined(self, cluster: AutoJoinCluster) -> bool:
        """Wait until all machines are voters. Return False if they wait, as they must, for a quorum that is gone."""
        for _ in range(JOIN_WAITS_MAX):
            if self.schedule.run_until(self.schedule.now + JOIN_WAIT_SECONDS, cluster.is_complete):
                return True
            if cluster.is_beyond_repair():
                return False
        raise Fault(f"not all machines are voters within {JOIN_WAITS_MAX * JOIN_WAIT_SECONDS:.0f} s of peace")

    def _heal(self, cluster: SimulatedCluster) -> None:
        # A leader that cannot hand over its leadership takes seconds to stop.
        self._wait("a member did not stop", lambda: not any(each.is_stopping for each in cluster.processes.values()))
        # Without pre-votes, members that cannot win disturb the one that can, for as long as chance has it.
        patience = HEALING_SECONDS if self.settings.have_all_pre_vote else 10 * HEALING_SECONDS
        self._wait("no leader", lambda: self._is_led(cluster), patience)
        self.schedule.run_until(self.schedule.now + PEACE_SECONDS)
        self._probe(cluster)
        self._settle(cluster)

    def _add_clients(self, cluster: SimulatedCluster) -> None:
        for _ in range(self.settings.clients):
            self._make_client(cluster).start()
        for number in range(self.settings.watchers):
            watcher = WatchClient(
                number,
                self.schedule,
                self.trace,
                random.Random(self._rng.random()),
                self.settings,
                connect=cluster.connect,
            )
            cluster.watchers.append(watcher)
            self.schedule.call_later(self._rng.random() * self.settings.chaos_seconds / 2, watcher.start_watching)

    def _make_client(self, cluster: SimulatedCluster) -> SimulatedClient:
        return cluster.add_client(random.Random(self._rng.random()))

    def _wait(self, what: str, is_done: Callable[[], bool], seconds: float = HEALING_SECONDS) -> None:
        """Let time pass until `is_done`. Raise Fault if it takes longer than `seconds`."""
        if not is_done() and not self.schedule.run_until(self.schedule.now + seconds, is_done):
            raise Fault(f"{what} within {seconds:.0f} s of peace")

    # -- healing

    def _is_led(self, cluster: SimulatedCluster) -> bool:
        """Return whether there is one leader, and all members of its configuration that ever ran follow it."""
        leader = cluster.leader()
        if leader is None:
            return False
        conf_state = leader.server.raft.conf_state
        for member in conf_state.voters + conf_state.learners:
            process = cluster.processes.get(member)
            if member in cluster.disks and (process is None or process.server.raft.leader_id != leader.member_id):
                return False
        return True

    def _is_led_by_newest(self, cluster: SimulatedCluster) -> bool:
        """Like `_is_led`, and no member has applied more than the leader."""
        leader = cluster.leader()
        is_newest = leader is not None and leader.server.raft.applied_index >= cluster.history.last_index
        return is_newest and self._is_led(cluster)

    def _probe(self, cluster: SimulatedCluster) -> None:
        """Check that every member answers a write and a linearizable read, and the other requests of this run."""
        for client in cluster.clients:
            client.is_stopped = True
        self._wait("clients without an answer", lambda: all(client.is_idle for client in cluster.clients))
        self._wait("no leader after all", lambda: self._is_led(cluster))
        # A leader with a slow disk may not know a new member yet, although others have applied the change.
        self._wait("the leader did not catch up", lambda: self._is_led_by_newest(cluster), CATCHING_UP_SECONDS)
        self._drop_strangers(cluster)
        # A cluster that has grown from one member to two commits nothing until the second has the whole log.
        self._wait("members did not catch up", lambda: _have_caught_up(cluster), CATCHING_UP_SECONDS)
        for member in sorted(cluster.processes):
            self._ask(cluster, member, Put(b"probe", b"%d" % member))
            self._ask(cluster, member, Range(ALL_KEYS, ALL_KEYS))
        if self.settings.lease_share:
            self._probe_lease(cluster)
        if MEMBERS in self.settings.troubles:
            self._probe_changes(cluster)
        if TRANSFER in self.settings.troubles and not self.settings.avoiding_leadership:
            self._ask_operator(cluster, "a leader transfer", lambda leader: _move_to_any_voter(cluster, leader))

    def _probe_lease(self, cluster: SimulatedCluster) -> None:
        lease, members = len(cluster.operations) + 1, sorted(cluster.processes)
        self._ask(cluster, members[0], LeaseGrant(lease, 4))
        self._ask(cluster, members[-1], LeaseGrant(lease, 3))  # it exists already
        for member in members:
            self._ask(cluster, member, Renew(lease))
            self._ask(cluster, member, Renew(lease, is_periodic=True))
            self._ask(cluster, member, LeaseQuery(lease))
        self._ask(cluster, members[-1], LeaseRevoke(lease))

    def _probe_changes(self, cluster: SimulatedCluster) -> None:
        """Check that a member can get a new URL, and that a learner can be promoted."""

        def choose() -> SimulatedProcess:
            return self._rng.choice(list(cluster.running()))

        def promote(leader: SimulatedProcess) -> OperatorRequest | None:
            state = leader.server.raft.conf_state
            have_all_run = cluster.disks.keys() >= {*state.voters, *state.learners}
            return cluster.promote_member(choose(), state.learners[0]) if state.learners and have_all_run else None

        self._ask_operator(cluster, "a new URL", lambda leader: cluster.move_member(choose(), leader.member_id))
        self._ask_operator(cluster, "a promotion", promote)

    def _ask_operator(
        self, cluster: SimulatedCluster, what: str, send: Callable[[SimulatedProcess], OperatorRequest | None]
    ) -> None:
        """Repeat a request until it succeeds. `send` gets the leader, and returns None if there is nothing to do."""
        for _ in range(PROBES_MAX):
            self._wait("members did not catch up", lambda: self._is_led(cluster) and _have_caught_up(cluster))
            leader = cluster.leader()
            assert leader is not None
            request = send(leader)
            if request is None:
                return
            self.schedule.run_until(self.schedule.now + OPERATOR_SECONDS, partial(getattr, request, "is_over"))
            if request.has_succeeded:
                return
            self.schedule.run_until(self.schedule.now + PEACE_SECONDS)
        raise Fault(f"in peace: {what} fails")

    def _drop_strangers(self, cluster: SimulatedCluster) -> None:
        """Stop processes that are not members. No change is pending, so they were removed, or never added."""
        leader = cluster.leader()
        assert leader is not None
        conf_state = leader.server.raft.conf_state
        for member in sorted(cluster.processes):
            if member not in conf_state.voters + conf_state.learners:
                cluster.removed.add(member)
                cluster.crash(member, power=False)

    def _ask(self, cluster: SimulatedCluster, member: int, request: Request) -> None:
        """Send a request until it is answered, or the member has ended because it was removed.

        Even without faults a write may get no answer, as in etcd: if its entry arrives inside a snapshot, or if a
        message that was delayed for long causes a change of the leader.
        """
        client = self._make_client(cluster)
        client.is_stopped = True
        for _ in range(PROBES_MAX):
            client.member = member
            operation = client.request(request)
            self._wait(f"member {member} gave no answer", lambda: client.is_idle)
            if operation.outcome == OK or member in cluster.removed:
                return
        raise Fault(f"in peace: {operation}")

    def _settle(self, cluster: SimulatedCluster) -> None:
        """Wait until all members have applied everything, and all watchers have been told."""
        for watcher in cluster.watchers:
            watcher.is_steady = True

        def have_applied() -> bool:
            """Also that all members run: one may have been stopping when the faults ended."""
            last = cluster.history.last_index
            return self._is_led(cluster) and all(
                process.server.raft.applied_index == last for process in cluster.running()
            )

        for member in sorted(cluster.processes):
            self._wait(f"{member} took no snapshot", partial(has_recent_snapshot, cluster, member))
            self._wait(f"{member} did not compact its log", partial(has_short_log, cluster, member))
        self._wait("members did not apply everything", have_applied)
        processes = cluster.processes.values()  # also those that wait for their disks at this moment
        self._wait(
            "reads were not answered, or kept their memory",
            lambda: all(each.crowds.is_over and not each.server.observer.has_reads for each in processes),
        )
        self._wait("leases did not end", lambda: not any(list_leases(process) for process in processes))
        revision = max(process.server.store.current_revision for process in processes)
        # The leader still proposes to remove expired v2 keys, so both must be true at the same time.
        self._wait(
            "watchers were not told everything",
            lambda: have_applied() and all(watcher.knows(revision) for watcher in cluster.watchers),
        )


def _check_own_logs(rng: random.Random) -> None:
    for _ in range(OWN_LOGS):
        check_log_history(rng)
        check_last_write(rng)


def _move_to_any_voter(cluster: SimulatedCluster, leader: SimulatedProcess) -> OperatorRequest | None:
    others = [each for each in leader.server.raft.conf_state.voters if each != leader.member_id and cluster.find(each)]
    return cluster.move_leader(leader, others[0]) if others else None


def _have_caught_up(cluster: SimulatedCluster) -> bool:
    """Return whether all members have applied what the leader has committed."""
    leader = cluster.leader()
    if leader is None:
        return False
    committed = leader.server.raft.committed_index
    return all(process.server.raft.applied_index >= committed for process in cluster.running())
