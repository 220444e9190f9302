"""The observed server: the shipped one, whose doings the shared history checks."""

from dataclasses import replace

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry
from etcdkit.state.apply.applier import Result
from sim.workloads.requests import Delete, Put, Txn
from sim.world.applier import ReportingApplier
from sim.world.server import FailedMember
from tests.unit.sim.worlds import CALM, Asker, make_cluster, wait_for_leader


class CountingApplier:
    """Notes the index of each call."""

    def __init__(self, applier: ReportingApplier) -> None:
        self._applier = applier
        self.indexes: list[int] = []

    def apply_entry(self, entry: Entry) -> tuple[int, Result | None] | None:
        self.indexes.append(entry.index)
        return self._applier.apply_entry(entry)


def test_raft_gets_limits_that_a_short_run_reaches() -> None:
    cluster = make_cluster(replace(CALM, inflight_messages=2, entries_per_message_bytes=1, check_quorum=False))
    core = cluster.processes[1].server.raft_core
    assert core.tracker.inflight_messages_max == 2
    assert core.config.max_size_per_message == 1 and not core.config.check_quorum


def test_a_transaction_takes_several_turns() -> None:
    """So other work may come in between, although a run has few keys."""
    cluster = make_cluster()
    wait_for_leader(cluster)
    cluster.schedule.run_until(cluster.schedule.now + 1.0)
    member = min(cluster.processes.values(), key=lambda process: process.server.store.slice_kvs)
    asker = Asker(cluster)
    asker.ask(member.member_id, Put(b"a", b"1"))
    counting = CountingApplier(member.server.applier)
    member.server.raft_loop._applier = counting
    operation = asker.ask(member.member_id, Txn((), (Delete(b"a", b"b"), Put(b"b", b"2")), ()))
    assert operation.revision == 3 and len(counting.indexes) > 1 and len(set(counting.indexes)) == 1


def test_two_leaders_of_one_term_end_the_run() -> None:
    cluster = make_cluster()
    cluster.history._leaders.update(dict.fromkeys(range(2, 10), 99))
    with pytest.raises((InvariantError, FailedMember), match="has two leaders"):
        wait_for_leader(cluster)


def test_a_member_that_fails_ends_the_run() -> None:
    cluster = make_cluster()
    leader = cluster.processes[wait_for_leader(cluster)]
    leader.loop.call_soon(leader.server.raft_loop.fail, ValueError("broken"))
    with pytest.raises(FailedMember, match="ValueError: broken"):
        cluster.schedule.run_until(cluster.schedule.now + 1.0)
