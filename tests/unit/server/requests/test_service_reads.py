"""Reads of a member: linearizable, serializable, and large ones in slices."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.errors import (
    INTERNAL,
    Compacted,
    EtcdError,
    FutureRev,
    Stopped,
)
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.server.requests.read_index import Read
from etcdkit.server.requests.responses import NO_CALL
from etcdkit.server.requests.sliced_reads import READS_AT_ONCE_MAX
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.store import LARGE_RANGE_KEYS
from etcdkit.state.mvcc.txn_plan import read_all
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.storage.store_on_disk import apply_txn
from tests.unit.server.requests.clients import error_of, kvs_of, open_clients


def test_a_linearizable_read_sees_what_was_answered_before_it(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            for number in range(5):
                await clients.answer(clients.put(b"a", b"%d" % number))
                assert kvs_of(await clients.answer(clients.range(RangeRequest(key=b"a")))) == [(b"a", b"%d" % number)]

    run(scenario())


def test_a_serializable_read_is_answered_at_once_even_without_a_leader(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            call_id = clients.range(RangeRequest(key=b"a", serializable=True))
            waiting = clients.range(RangeRequest(key=b"a"))

            assert call_id in clients.answers and waiting not in clients.answers

    run(scenario())


def test_reads_that_wait_for_a_leader_are_answered_when_there_is_one(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            call_ids = [clients.range(RangeRequest(key=b"a")) for _ in range(3)]
            await clients.member.elect()
            for call_id in call_ids:
                assert kvs_of(await clients.answer(call_id)) == []

    run(scenario())


def test_a_read_that_fails_gets_its_error(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            for serializable in (True, False):
                call_id = clients.range(RangeRequest(key=b"a", revision=9, serializable=serializable))
                assert error_of(await clients.answer(call_id)) is FutureRev

    run(scenario())


def test_an_unexpected_exception_in_a_read_refuses_only_that_read(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            broken: Any = SimpleNamespace(serializable=True, range_end=b"")  # without a key
            refusal = await clients.answer(clients.range(broken))

            assert isinstance(refusal, EtcdError) and refusal.code == INTERNAL
            assert isinstance(await clients.answer(clients.put(b"a")), Answer)

    run(scenario())


def test_every_round_has_a_context_of_its_own(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            seen: list[bytes] = []
            close = clients.member.reads.close_read_round
            for _ in range(5):
                clients.member.reads._queue.add(Read(NO_CALL, kinds.RANGE, RangeRequest(key=b"a")))
                context = close()
                assert context is not None
                seen.append(context)
                clients.member.reads.on_reads_confirmed(context, 0)
            assert close() is None

            assert len(set(seen)) == 5

    run(scenario())


def test_wait_linearizable_returns_when_everything_before_is_applied(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.answer(clients.put(b"a"))
            answer = await clients.service.wait_linearizable()

            assert (answer.revision, answer.body) == (2, b"")

    run(scenario())


@pytest.mark.parametrize("serializable", [True, False])
def test_a_readonly_transaction_never_enters_the_log(tmp_path: Path, serializable: bool) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.answer(clients.put(b"a", b"1"))
            log_end = clients.member.raft.last_index
            operation = rpc_pb2.RequestOp(request_range=RangeRequest(key=b"a"))
            plan = read_all(rpc_pb2.TxnRequest(success=[operation]))
            call_id = clients.call_id()
            clients.member.reads.submit_readonly_txn(call_id, plan, serializable=serializable)
            result = await clients.answer(call_id)

            assert isinstance(result, Answer)
            response = rpc_pb2.TxnResponse.FromString(result.body)
            assert (response.succeeded, clients.member.raft.last_index) == (True, log_end)

    run(scenario())


EVERYTHING = RangeRequest(key=b"\0", range_end=b"\0")
LARGE = 3 * LARGE_RANGE_KEYS


def test_a_large_range_is_read_in_slices_with_the_same_answer(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.fill(LARGE)
            at_once = clients.member.store.range(EVERYTHING)
            large = clients.range(EVERYTHING)
            small = clients.range(RangeRequest(key=b"000001"))
            sliced = await clients.answer(large)

            assert isinstance(sliced, Answer)
            assert (sliced.revision, sliced.body) == (at_once.revision, at_once.body)
            order = [call_id for delivery in clients.deliveries for call_id in delivery]
            assert order.index(small) < order.index(large)

    run(scenario())


def test_a_transaction_with_large_reads_is_run_in_slices(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.fill(LARGE)
            plan = read_all(rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_range=EVERYTHING)] * 2))
            at_once = apply_txn(clients.member.store, plan)
            large, small = clients.call_id(), clients.call_id()
            clients.member.reads.submit_readonly_txn(large, plan, serializable=False)
            clients.member.reads.submit_range(small, RangeRequest(key=b"000001"))
            sliced = await clients.answer(large)

            assert isinstance(sliced, Answer)
            assert (sliced.revision, sliced.body) == (at_once.revision, at_once.body)
            order = [call_id for delivery in clients.deliveries for call_id in delivery]
            assert order.index(small) < order.index(large)

    run(scenario())


def test_a_large_serializable_range_comes_in_slices_too(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.fill(LARGE)
            request = RangeRequest(key=b"\0", range_end=b"\0", serializable=True)
            call_id = clients.range(request)
            assert call_id not in clients.answers
            sliced = await clients.answer(call_id)

            assert isinstance(sliced, Answer) and sliced.body == clients.member.store.range(request).body

    run(scenario())


def test_few_large_values_come_in_slices_too(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            for number in range(20):
                await clients.answer(clients.put(b"%02d" % number, bytes(100_000)))
            ranges = clients.member.store.counters.ranges
            large = clients.range(EVERYTHING)
            small = clients.range(RangeRequest(key=b"01", range_end=b"03", keys_only=True))
            sliced = await clients.answer(large)

            assert isinstance(sliced, Answer) and isinstance(sliced.content, list)
            order = [call_id for delivery in clients.deliveries for call_id in delivery]
            assert order.index(small) < order.index(large)
            assert clients.member.store.counters.ranges == ranges + 2
            at_once = clients.member.store.range(EVERYTHING)  # only now: values from the cache take no slices
            assert (sliced.revision, sliced.body) == (at_once.revision, at_once.body)

    run(scenario())


def test_a_large_range_ends_with_an_error_if_its_revision_is_compacted(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.fill(LARGE)
            await clients.answer(clients.put(b"a"))
            revision = clients.member.store.current_revision
            request = RangeRequest(key=b"\0", range_end=b"\0", revision=revision - 1, serializable=True)
            call_id = clients.range(request)
            await asyncio.sleep(0)
            clients.member.store.compact(revision)

            assert error_of(await clients.answer(call_id)) is Compacted

    run(scenario())


def test_a_stop_in_the_middle_of_a_large_range_answers_it(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.fill(LARGE)
            call_id = clients.range(RangeRequest(key=b"\0", range_end=b"\0", serializable=True))
            await asyncio.sleep(0)
            clients.service.stop()
            for _ in range(20):
                await asyncio.sleep(0)

            assert [type(result) for result in clients.answers[call_id]] == [Stopped]

    run(scenario())


def test_large_reads_that_wait_hold_nothing_and_count_once(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            store = clients.member.store
            for number in range(12):
                await clients.answer(clients.put(b"%02d" % number, bytes(100_000)))
            ranges, request = store.counters.ranges, RangeRequest(key=b"0", range_end=b"2", serializable=True)
            call_ids = []
            for _ in range(3 * READS_AT_ONCE_MAX):
                clients.member.backend._cache.clear()  # values from the cache take no slices
                call_ids.append(clients.range(request))
            assert len(store._keyspace.read_holds) == READS_AT_ONCE_MAX

            assert [len(kvs_of(await clients.answer(call_id))) for call_id in call_ids] == [12] * len(call_ids)
            assert (store.counters.ranges, store._keyspace.read_holds) == (ranges + len(call_ids), [])

            clients.member.backend._cache.clear()
            clients.range(request)
            assert store._keyspace.read_holds
            clients.service.stop()  # before its second slice
            assert store._keyspace.read_holds == []

    run(scenario())
