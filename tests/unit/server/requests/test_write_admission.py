"""Writes wait for their admission, and fail there only if the cluster commits nothing."""

import asyncio

import pytest

from etcdkit.base.errors import Canceled, Stopped
from etcdkit.server.requests.timeout_reasons import NeverProposed
from etcdkit.state.mvcc.answer import Answer
from tests.support.event_loop import run
from tests.support.transport.by_hand import MIB, fill, in_use
from tests.unit.server.requests.clients import error_of, open_clients


def test_a_burst_is_proposed_in_parts_and_in_order(tmp_path):
    async def scenario():
        async with open_clients(tmp_path, memory_budget_bytes=16 * MIB) as clients:
            call_ids = [clients.put(b"k", bytes(100_000)) for _ in range(40)]
            assert clients.service.proposals_pending == 7
            clients.cancelled.add(call_ids.pop(20))

            assert [(await clients.answer(call_id)).revision for call_id in call_ids] == list(range(2, 41))
            assert error_of(await clients.answer(*clients.cancelled)) is Canceled
            assert not in_use(clients.member.budget)

    run(scenario())


@pytest.mark.parametrize("others_succeed", [True, False])
def test_a_waiting_write_times_out_only_if_no_other_succeeds(tmp_path, others_succeed):
    async def scenario():
        async with open_clients(tmp_path) as clients:
            release, now = fill(clients.member.budget, "proposals"), asyncio.get_running_loop().time()
            call_id = clients.put(b"k")
            for seconds in range(2, 30, 2):
                clients.expire(now + seconds)
                if others_succeed:
                    await clients.service.propose_v2_put("/1/own", "")
            release()

            assert type(await clients.answer(call_id)) is (Answer if others_succeed else NeverProposed)
            assert not in_use(clients.member.budget)

    run(scenario())


def test_fewer_writes_are_admitted_while_they_are_slow(tmp_path):
    async def scenario():
        async with open_clients(tmp_path) as clients:
            pool, now, limits = clients.member.budget.proposals, asyncio.get_running_loop().time(), []
            call_id = clients.put(b"k")
            for step in range(1, 10):
                clients.expire(now + 1.1 * step)
                limits.append(pool.limit_bytes // MIB)
                if step == 6:
                    await clients.answer(call_id)

            assert limits == [8, 8, 8, 4, 2, 1, 2, 4, 8]

    run(scenario())


def test_a_stop_answers_waiting_writes(tmp_path):
    async def scenario():
        async with open_clients(tmp_path) as clients:
            fill(clients.member.budget, "proposals")
            call_id = clients.put(b"k")
            clients.service.stop()

            assert error_of(await clients.answer(call_id)) is Stopped

    run(scenario())
