"""What stands in the way of the leader's lessor. The rest of it is in test_renewals."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.base.errors import LeaseNotFound
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.rpc_pb2 import (
    DeleteRangeRequest,
    LeaseTimeToLiveRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.leases.leadership_check import LeadershipCheck
from etcdkit.state.lease.lessor import Lessor, NotPrimary
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.backend.backend import Backend
from tests.support.event_loop import run, until
from tests.support.storage.machine import open_machine
from tests.unit.server.leases.doubles import View, make_primary
from tests.unit.state.mvcc.many_keys import KEYS, fill


async def confirmed() -> None:
    """A majority that always agrees."""


def test_first_certain_then_caught_up_then_the_answer(tmp_path: Path) -> None:
    async def scenario() -> None:
        view, failures = View(), list[BaseException]()
        tasks = TaskOwner(failures.append)
        backend = Backend.open(tmp_path)
        lessor = Lessor(backend, ttl_seconds_min=2, clock=lambda: 100.0)
        leadership_check = LeadershipCheck(
            view, confirm=confirmed, wait_quorum=confirmed, clock=lambda: 100.0, fresh_seconds=1.0, tasks=tasks
        )
        apply_wait = ApplyWait(view)
        primary = make_primary(lessor, leadership_check, apply_wait, lambda: 100.0)
        with pytest.raises(NotPrimary):
            await primary.renew(7)
        with pytest.raises(NotPrimary):
            await primary.time_to_live(LeaseTimeToLiveRequest(ID=7))

        view.is_leader = True
        lessor.promote(100.0, 1.0)
        view.committed_index = 4
        renewal = asyncio.ensure_future(primary.renew(7))
        while not apply_wait._waiting:
            await asyncio.sleep(0)
        assert leadership_check.is_confirmed() and not primary.can_answer_now()
        lessor.grant(7, 10)  # what entry 4 does
        view.applied_index = 4
        apply_wait.advance(4)
        assert await renewal == 10
        assert primary.can_answer_now() and primary.renew_now(7) == 10
        with pytest.raises(LeaseNotFound):
            await primary.time_to_live(LeaseTimeToLiveRequest(ID=8))

        await tasks.close()
        assert failures == []
        backend.end_batch()
        backend.close()

    run(scenario())


def test_keys_are_not_listed_while_a_later_entry_has_deleted_half_of_them(tmp_path: Path) -> None:
    async def scenario() -> None:
        view, tasks = View(), TaskOwner(lambda error: None)
        view.is_leader, view.committed_index = True, 2
        leadership_check = LeadershipCheck(
            view, confirm=confirmed, wait_quorum=confirmed, clock=lambda: 0.0, fresh_seconds=1.0, tasks=tasks
        )
        apply_wait = ApplyWait(view, seconds_max=600.0)
        primary = make_primary(machine.lessor, leadership_check, apply_wait, lambda: 0.0)
        listing = asyncio.ensure_future(primary.time_to_live(LeaseTimeToLiveRequest(ID=7, keys=True)))
        while not apply_wait._waiting:
            await asyncio.sleep(0)
        view.applied_index, view.committed_index = 2, 3
        apply_wait.advance(2)
        entry = machine.entry(kinds.DELETE_RANGE, DeleteRangeRequest(key=b"0", range_end=b"1"))
        while machine.applier.apply_entry(entry) is None:
            await asyncio.sleep(0)
        view.applied_index = 3
        apply_wait.advance(3)

        assert not (await listing).keys
        await tasks.close()

    with open_machine(tmp_path) as machine:
        fill(machine)
        machine.lessor.promote(0.0, 1.0)
        run(scenario())


def test_keys_are_listed_although_one_write_in_slices_follows_another(tmp_path: Path) -> None:
    def begin_write(key):
        put, scan = PutRequest(key=key, lease=7), RangeRequest(key=b"0", range_end=b"1")
        entry = machine.entry(
            kinds.TXN, TxnRequest(success=[RequestOp(request_put=put), RequestOp(request_range=scan)])
        )
        assert machine.applier.apply_entry(entry) is None and machine.lessor.are_keys_changing
        return entry

    async def scenario() -> None:
        view, tasks = View(), TaskOwner(lambda error: None)
        view.is_leader, view.applied_index, view.committed_index = True, 2, 3
        leadership_check = LeadershipCheck(
            view, confirm=confirmed, wait_quorum=confirmed, clock=lambda: 0.0, fresh_seconds=1.0, tasks=tasks
        )
        apply_wait = ApplyWait(view, seconds_max=600.0)
        primary = make_primary(machine.lessor, leadership_check, apply_wait, lambda: 0.0)
        listing = asyncio.ensure_future(primary.time_to_live(LeaseTimeToLiveRequest(ID=7, keys=True)))
        entry = begin_write(b"a")
        for key in (b"b", b"c", b"d", b"e"):
            while not (apply_wait._waiting or listing.done()):
                await asyncio.sleep(0)
            machine.finish(entry)
            entry = begin_write(key)  # in the same turn
            view.applied_index, view.committed_index = entry.index - 1, entry.index
            apply_wait.advance(view.applied_index)

        assert listing.done() and listing.result().keys == [*KEYS, b"a", b"b"]
        machine.finish(entry)
        await tasks.close()

    with open_machine(tmp_path) as machine:
        fill(machine)
        machine.lessor.promote(0.0, 1.0)
        run(scenario())


@pytest.mark.parametrize("is_deposed", [False, True])
def test_a_slow_round_serves_only_the_renewals_that_came_before_it(tmp_path, is_deposed):
    """The leader's disk is slow: each round outlasts the election timeout, and apply never catches up."""

    async def scenario():
        view, tasks, now, rounds = View(), TaskOwner(lambda error: None), 0.0, asyncio.Semaphore(0)
        view.is_leader, view.committed_index = True, 2
        check = LeadershipCheck(
            view, confirm=rounds.acquire, wait_quorum=confirmed, clock=lambda: now, fresh_seconds=1.0, tasks=tasks
        )
        primary = make_primary(machine.lessor, check, ApplyWait(view), lambda: 0.0)
        before = asyncio.create_task(primary.renew(7))
        await until(lambda: check.next_round == 2)
        after = asyncio.create_task(primary.renew(7))
        now += 3
        rounds.release()
        assert await before == 10
        await until(lambda: check.next_round == 3)
        assert not after.done() and not primary.can_answer_now()

        now += 3
        view.term += is_deposed
        rounds.release()
        assert await asyncio.gather(after, return_exceptions=True) == [NotPrimary() if is_deposed else 10]
        await tasks.close()

    with open_machine(tmp_path) as machine:
        machine.lessor.grant(7, 10)
        machine.lessor.promote(0.0, 1.0)
        run(scenario())
