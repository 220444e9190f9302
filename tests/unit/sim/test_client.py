"""Clients write down exactly what they were told, and do not know what they were not told."""

import random
from collections import Counter
from dataclasses import replace

from etcdkit.base.errors import Compacted, RequestTooLarge, Timeout
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from sim.trace import Trace
from sim.workloads.client import PATIENCE_SECONDS, SimulatedClient
from sim.workloads.requests import OK, REFUSED, UNKNOWN, ClientOperation, Compact, Put, Range, Renew, Request, Txn
from sim.world.clock import Schedule
from tests.unit.sim.worlds import CALM


def ask(answer: Result | None, request: Request, *, is_there: bool = True) -> ClientOperation:
    schedule = Schedule()
    operations: list[ClientOperation] = []

    def bring(member: int, operation: ClientOperation) -> bool:
        if answer is not None:
            client.take_result(operation, answer)
        return is_there

    client = SimulatedClient(
        0,
        schedule,
        Trace(schedule),
        random.Random(1),
        CALM,
        operations,
        ask=bring,
        choose_member=lambda rng: 1,
    )
    client.is_stopped = True
    operation = client.request(request)
    assert not client.is_idle
    schedule.run_until(PATIENCE_SECONDS + 1)
    assert client.is_idle and operations == [operation] and operation.returned is not None
    return operation


def test_outcomes() -> None:
    done = ask(Answer(7, b""), Put(b"k", b"v"))
    assert (done.outcome, done.revision, done.response) == (OK, 7, ("ok",))
    assert ask(Compacted(), Compact(1)).response == ("error", "Compacted")
    assert ask(Timeout(), Put(b"k", b"v")).outcome == UNKNOWN
    assert ask(RequestTooLarge(), Put(b"k", b"v")).outcome == REFUSED
    assert ask(None, Put(b"k", b"v")).outcome == UNKNOWN
    assert ask(None, Range(b"k"), is_there=False).outcome == REFUSED


def test_it_asks_for_all_kinds_and_every_value_is_new() -> None:
    schedule = Schedule()
    operations: list[ClientOperation] = []

    def bring(member: int, operation: ClientOperation) -> bool:
        return False

    client = SimulatedClient(
        2,
        schedule,
        Trace(schedule),
        random.Random(1),
        replace(CALM, compaction_share=0.05, v2_share=0.1, lease_share=0.2, alarm_share=0.02, auth_share=0.05),
        operations,
        ask=bring,
        choose_member=lambda rng: rng.choice((1, 2)),
    )
    client.start()
    schedule.run_until(60.0)
    kinds = {type(operation.request).__name__ for operation in operations}
    assert kinds == {
        *("Put", "Delete", "Range", "Txn", "Compact", "V2Call"),
        *("LeaseGrant", "LeaseRevoke", "Renew", "LeaseQuery", "AlarmCall", "AuthChange"),
    }
    values = [operation.request.value for operation in operations if isinstance(operation.request, Put)]
    assert len(values) == len(set(values)) > 20
    assert all(o.request.success for o in operations if isinstance(o.request, Txn))
    assert {operation.member for operation in operations} == {1, 2}


def test_a_lease_keeper_only_keeps_leases_alive_and_stays_with_its_member() -> None:
    schedule = Schedule()
    operations: list[ClientOperation] = []

    def answer(member: int, operation: ClientOperation) -> bool:
        client.take_result(operation, Answer(0, b"3") if isinstance(operation.request, Renew) else Answer(0, b""))
        return True

    client = SimulatedClient(
        1,
        schedule,
        Trace(schedule),
        random.Random(1),
        replace(CALM, lease_share=0.5, has_lease_keepers=True),
        operations,
        ask=answer,
        choose_member=lambda rng: rng.randrange(100),
    )
    client.start()
    schedule.run_until(20.0)
    kinds = Counter(type(operation.request).__name__ for operation in operations)
    assert kinds.keys() == {"LeaseGrant", "Renew"} and kinds["Renew"] > 4 * kinds["LeaseGrant"] > 0
    assert len({operation.member for operation in operations}) == 1
