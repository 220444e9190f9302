"""Small worlds for the tests of the simulator's parts."""

import random
from dataclasses import replace

from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from sim.faults.planted import NO_FAULTS
from sim.settings import Settings, choose_settings
from sim.trace import Trace
from sim.workloads.requests import OK, ClientOperation, Request, read_answer
from sim.world.clock import Schedule
from sim.world.cluster import SimulatedCluster

CALM: Settings = replace(
    choose_settings(random.Random(1)),
    members=3,
    troubles=(),
    clients=3,
    keys=3,
    think_seconds=0.1,
    loss=0.0,
    duplication=0.0,
    reordering=0.0,
    delay_seconds=0.005,
    sync_seconds=0.005,
    commit_interval_seconds=0.1,
    commit_seconds=0.0,
    snapshot_count=10_000,
    catchup_entries=1,
    entries_per_message_bytes=1 << 20,
    inflight_messages=512,
    pre_vote=True,
    check_quorum=True,
    read_share=0.4,
    compaction_share=0.0,
    clock_skew=0.0,
    v2_share=0.0,
    strict_reconfig_check=False,
    auto_compaction_seconds=0.0,
    lease_share=0.0,
    alarm_share=0.0,
    auth_share=0.0,
    corruption_checks=False,
)


class Asker:
    """A client that asks what a test wants, and keeps what it is told."""

    waiting = None

    def __init__(self, cluster: SimulatedCluster) -> None:
        self.cluster = cluster
        self.told: list[ClientOperation] = []
        cluster.clients.append(self)  # type: ignore[arg-type]

    def ask(self, member: int, request: Request) -> ClientOperation:
        """Ask, and wait a moment."""
        operations = self.cluster.operations
        operation = ClientOperation(len(operations) + 1, 0, request, self.cluster.schedule.number, member)
        operations.append(operation)
        assert self.cluster.ask(member, operation)
        self.cluster.schedule.run_until(self.cluster.schedule.now + 0.2)
        return operation

    def take_result(self, operation: ClientOperation, result: Result) -> None:
        response = read_answer(operation.request, result)
        revision = result.revision if isinstance(result, Answer) else 0
        self.told.append(operation.finish(self.cluster.schedule.number, OK, revision, response))


# Clusters of the current test; conftest.py ends them.
CLUSTERS: list[SimulatedCluster] = []


def make_cluster(settings: Settings = CALM, seed: int = 1) -> SimulatedCluster:
    schedule = Schedule()
    CLUSTERS.append(SimulatedCluster(settings, random.Random(seed), schedule, Trace(schedule), NO_FAULTS))
    return CLUSTERS[-1]


def wait_for_leader(cluster: SimulatedCluster) -> int:
    """Let time pass until somebody leads and has committed an entry of its term; return its id."""

    def leads() -> bool:
        leader = cluster.leader()
        return leader is not None and leader.server.raft_core.has_committed_in_term()

    assert cluster.schedule.run_until(cluster.schedule.now + 20.0, leads)
    leader = cluster.leader()
    assert leader is not None
    return leader.member_id
