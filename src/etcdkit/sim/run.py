"""Runs one seed, from the first event to the verdict.

    chaos      clients send requests, watchers watch, the nemesis causes faults
    healing    all faults end: within 30 virtual seconds there must be a leader, and then answers from every member
    verdict    histories, watches, states and logs are checked against the model

The seed decides everything. A fault is reported with the end of the trace.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from etcdkit.pb import rpc_pb2
from etcdkit.sim.agreement import check_logs_match
from etcdkit.sim.applier import read_v2_tree
from etcdkit.sim.auto_join import AutoJoinCluster
from etcdkit.sim.auto_join_nemesis import AutoJoinNemesis
from etcdkit.sim.client import SimulatedClient
from etcdkit.sim.clock import Schedule
from etcdkit.sim.cluster import SimulatedCluster
from etcdkit.sim.faults import NO_FAULTS, Faults
from etcdkit.sim.lease_check import check_expiries, check_leases
from etcdkit.sim.linearizability import HistoryCheck
from etcdkit.sim.model import Model
from etcdkit.sim.nemesis import Nemesis
from etcdkit.sim.process import SimulatedProcess
from etcdkit.sim.requests import ALL_KEYS, OK, Put, Range, Request, read_answer, to_proposal
from etcdkit.sim.second_cluster import add_neighbour, found_again
from etcdkit.sim.self_repair import RepairingCluster
from etcdkit.sim.settings import (
    NEIGHBOUR,
    Settings,
    choose_settings,
    has_auto_join,
    has_corrupt_stores,
    has_versions,
    with_auto_join,
    with_corrupt_stores,
    with_versions,
)
from etcdkit.sim.trace import Trace
from etcdkit.sim.versions import VersionOperator
from etcdkit.sim.watch_client import WatchClient
from etcdkit.state.alarm import CORRUPT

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
    )


class Fault(Exception):
    """Ends the run; the text says what is wrong."""


class Run:
    """See the top of the file."""

    def __init__(self, seed: int, faults: Faults = NO_FAULTS, settings: Settings | None = None) -> None:
        self._rng = random.Random(seed)
        chosen = choose_settings(random.Random(self._rng.random()))
        if has_auto_join(seed):
            chosen = with_auto_join(chosen, random.Random(f"auto-join {seed}"))
        elif has_versions(seed):
            chosen = with_versions(chosen, random.Random(f"versions {seed}"))
        elif has_corrupt_stores(seed):
            chosen = with_corrupt_stores(chosen)
        self.settings = settings or chosen
        self.schedule = Schedule()
        self.trace = Trace(self.schedule)
        self._faults = faults
        self.cluster: SimulatedCluster | None = None

    def find_fault(self) -> str:
        """Run to the end; return what is wrong, or an empty text."""
        try:
            self._run()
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
            self._judge(cluster)
            if isinstance(cluster, AutoJoinCluster) and self.settings.second_cluster:
                self.trace.add(0, self.settings.second_cluster)
                (add_neighbour if self.settings.second_cluster == NEIGHBOUR else found_again)(cluster, rng)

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
        patience = HEALING_SECONDS if self.settings.pre_vote else 10 * HEALING_SECONDS
        self._wait("no leader", lambda: self._is_led(cluster), patience)
        self.schedule.run_until(self.schedule.now + PEACE_SECONDS)
        self._probe(cluster)
        self._settle(cluster)

    def _add_clients(self, cluster: SimulatedCluster) -> None:
        for number in range(self.settings.clients):
            client = self._make_client(cluster, number)
            client.start()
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

    def _make_client(self, cluster: SimulatedCluster, number: int) -> SimulatedClient:
        client = SimulatedClient(
            number,
            self.schedule,
            self.trace,
            random.Random(self._rng.random()),
            self.settings,
            cluster.operations,
            ask=cluster.ask,
            choose_member=cluster.choose_member,
        )
        cluster.clients.append(client)
        return client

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
        """Check that every member answers a write and a linearizable read."""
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
        client = self._make_client(cluster, len(cluster.clients))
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

        self._wait("members did not apply everything", have_applied)
        processes = cluster.processes.values()  # also those that wait for their disks at this moment
        self._wait("leases did not end", lambda: not any(_leases_of(process) for process in processes))
        revision = max(process.server.store.current_revision for process in processes)
        # The leader still proposes to remove expired v2 keys, so both must be true at the same time.
        self._wait(
            "watchers were not told everything",
            lambda: have_applied() and all(watcher.knows(revision) for watcher in cluster.watchers),
        )

    # -- the verdict

    def _judge(self, cluster: SimulatedCluster) -> None:
        order = cluster.history.order
        # The samples of so short a period are coarse, and clocks differ.
        kept_seconds = self.settings.auto_compaction_seconds / 2 / (1 + self.settings.clock_skew)
        history = HistoryCheck(cluster.operations, kept_seconds=kept_seconds)
        faults = history.run(order)
        faults += check_leases(cluster.operations, history.expired_at, skew=self.settings.clock_skew)
        faults += check_expiries(cluster.operations, cluster.history.list_expiries(), skew=self.settings.clock_skew)
        for watcher in cluster.watchers:
            faults += watcher.check(history.model)
        processes = list(cluster.running())
        for process in processes:
            faults += self._check_state(process, history.model)
            faults += _check_v2_tree(process, history.model)
            faults += _check_leases(process, history.model)
        for first, second in pairwise(processes):
            check_logs_match(first.server.raft._storage, second.server.raft._storage)
            if first.server.membership.get_members() != second.server.membership.get_members():
                faults.append(f"{first.member_id} and {second.member_id} know different members")
            if first.server.store.hash_kv() != second.server.store.hash_kv():
                faults.append(f"{first.member_id} and {second.member_id} have different hashes")
        if faults:
            raise Fault("\n".join(faults[:FAULTS_TOLD_MAX]))

    def _check_state(self, process: SimulatedProcess, model: Model) -> list[str]:
        store = process.server.store
        store.end_read_holds()  # the run is over: no reader or watcher gets another turn
        store.hold_for_watchers(store.current_revision)
        while not store.compact_step():
            continue
        process.server.raft._storage.check_invariants()
        request = Range(ALL_KEYS, ALL_KEYS)
        found = read_answer(request, store.range(to_proposal(request)[1]))
        if found != ("found", model.items()) or store.current_revision != model.revision:
            return [f"{process.member_id} holds {found} at {store.current_revision}, not {model.items()}"]
        if max(0, store.compact_revision) != max(0, model.compacted):
            return [f"{process.member_id} is compacted at {store.compact_revision}, not {model.compacted}"]
        return []


def _have_caught_up(cluster: SimulatedCluster) -> bool:
    """Return whether all members have applied what the leader has committed."""
    leader = cluster.leader()
    if leader is None:
        return False
    committed = leader.server.raft.committed_index
    return all(process.server.raft.applied_index >= committed for process in cluster.running())


def _leases_of(process: SimulatedProcess) -> dict[int, set[bytes]]:
    """Return the keys of each lease."""
    lessor = process.server.state.lessor
    known = rpc_pb2.LeaseLeasesResponse.FromString(lessor.leases().body).leases
    return {lease.ID: set(lessor.keys_of(lease.ID)) for lease in known}


def _check_leases(process: SimulatedProcess, model: Model) -> list[str]:
    process.server.state.lessor.check_invariants()
    leases = _leases_of(process)
    faults = (
        [] if leases == model.leases else [f"{process.member_id} has the leases {leases} instead of {model.leases}"]
    )
    if process.server.state.alarms.is_raised(CORRUPT):
        faults.append(f"{process.member_id} reports corruption")
    return faults


def _check_v2_tree(process: SimulatedProcess, model: Model) -> list[str]:
    v2store = process.server.state.v2store
    v2store.check_invariants()
    tree = read_v2_tree(v2store)
    return [] if tree == model.v2 else [f"{process.member_id} has the v2 tree {tree} instead of {model.v2}"]
