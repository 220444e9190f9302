"""Requests that are not answered in time."""

from pathlib import Path

import pytest

from etcdkit.base.errors import (
    EtcdError,
    Timeout,
)
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.server.requests.timeout_reasons import NeverProposed, TimeoutReasons
from tests.support.event_loop import run
from tests.unit.server.requests.clients import error_of, open_clients


def test_a_request_that_is_not_applied_in_time_gets_one_error(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            put, read = clients.put(b"a"), clients.range(RangeRequest(key=b"a"))
            now = clients.member.loop.time()
            clients.expire(now)  # remembers the waiting requests
            clients.expire(now + 6.9)
            assert clients.answers == {}
            clients.expire(now + 7.0)
            assert error_of(await clients.answer(put)) is NeverProposed
            assert error_of(await clients.answer(read)) is Timeout
            assert (clients.service.proposals_failed, clients.member.reads.read_indexes_failed) == (1, 1)
            await clients.member.elect()
            await clients.member.wait_quiet()

            assert len(clients.answers[put]) == len(clients.answers[read]) == 1
            assert clients.member.store.keys_total == 0, "a proposal that was answered with an error is dropped"

    run(scenario())


def test_a_later_request_has_its_own_time(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            now = clients.member.loop.time()
            first = clients.put(b"a")
            clients.expire(now)
            second = clients.put(b"b")
            clients.expire(now + 5.0)
            clients.expire(now + 7.0)
            assert first in clients.answers and second not in clients.answers
            clients.expire(now + 12.0)

            assert error_of(await clients.answer(second)) is NeverProposed

    run(scenario())


def test_the_time_of_a_request_is_known_as_an_interval(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Between two calls of `expire`."""

    intervals: list[tuple[float, float | None]] = []

    def find(self: TimeoutReasons, began: float, noticed: float | None = None) -> EtcdError:
        intervals.append((began, noticed))
        return Timeout()

    monkeypatch.setattr(TimeoutReasons, "find", find)

    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            now = clients.member.loop.time()
            clients.expire(now)
            clients.put(b"a")
            clients.expire(now + 0.5)
            clients.expire(now + 7.5)

            assert intervals == [(now, now + 0.5)]

    run(scenario())


def test_a_read_without_a_confirmed_round_times_out(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            clients.member.raft_loop.stop()  # no turn follows: nothing will be confirmed
            call_id = clients.range(RangeRequest(key=b"a"))
            assert clients.member.reads.close_read_round() is not None
            now = clients.member.loop.time()
            clients.expire(now + 6.0)
            assert call_id not in clients.answers
            clients.expire(now + 8.0)

            assert error_of(await clients.answer(call_id)) is Timeout

    run(scenario())


def test_a_read_without_a_leader_times_out(tmp_path: Path) -> None:
    """Without a leader no round begins, but the read still has its timeout."""

    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            call_id = clients.range(RangeRequest(key=b"a"))
            now = clients.member.loop.time()
            for second in range(20):
                clients.expire(now + second)

            assert error_of(await clients.answer(call_id)) is Timeout

    run(scenario())
