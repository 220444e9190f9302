"""Renewing leases wherever the leader is. The leader elsewhere is a real HTTP server with real routes."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from etcdkit.api.ops.app import application
from etcdkit.api.ops.peer_leases import LeaderLeases, lease_routes
from etcdkit.base.errors import EtcdError, LeaderChanged, LeaseNotFound, NoLeader, Timeout, TimeoutWaitAppliedIndex
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.rpc_pb2 import LeaseTimeToLiveRequest, LeaseTimeToLiveResponse
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.leases.batch_format import BATCH_LEASES_MAX, NOT_RENEWED
from etcdkit.server.leases.forwarding import LeaderIsHere, LeaseForwarding
from etcdkit.server.leases.leadership_check import LeadershipCheck
from etcdkit.server.leases.renewer import ForwardingRenewer
from etcdkit.state.lease.lessor import Lessor, NotPrimary
from etcdkit.storage.backend.backend import Backend
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.http1.server import HttpServer
from tests.support.event_loop import run, until
from tests.unit.server.leases.doubles import BRIEF_SECONDS, LONG_SECONDS, View, make_primary
from tests.unit.transport.dead_address import dropping


class DistantLeases:
    """The leader's leases, as far as its routes ask for them."""

    def __init__(self) -> None:
        self.results: list[int | EtcdError] = []
        self.asked: list[int] = []
        self.batches = []

    async def renew_batch(self, lease_ids):
        self.batches.append(list(lease_ids))
        if self.results == [LeaseNotFound()]:
            return [NOT_RENEWED]
        return [await self.renew(lease_id) for lease_id in lease_ids]

    async def renew(self, lease_id: int) -> int:
        self.asked.append(lease_id)
        result = self.results.pop(0) if self.results else 60
        if isinstance(result, EtcdError):
            raise result
        return result

    async def time_to_live(self, request: LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse:
        ttl = await self.renew(request.ID)
        keys = [b"a", b"b"] if request.keys else []
        return LeaseTimeToLiveResponse(ID=request.ID, TTL=ttl, grantedTTL=99, keys=keys)


class Fixture:
    """One member and its view of the cluster."""

    def __init__(self, directory: Path, timeout_seconds: float = LONG_SECONDS) -> None:
        loop = asyncio.get_running_loop()
        self.view = View()
        self.failures: list[BaseException] = []
        self.tasks = TaskOwner(self.failures.append)
        self.backend = Backend.open(directory)
        self.lessor = Lessor(self.backend, ttl_seconds_min=2, clock=loop.time)
        self.confirmations = 0
        self.confirm_error: EtcdError | None = None
        leadership_check = LeadershipCheck(
            self.view,
            confirm=self._confirm,
            wait_quorum=self._confirm,
            clock=loop.time,
            fresh_seconds=LONG_SECONDS,
            tasks=self.tasks,
        )
        primary = make_primary(self.lessor, leadership_check, ApplyWait(self.view), loop.time)
        forwarding = LeaseForwarding(self.view, fetch, clock=loop.time, timeout_seconds=timeout_seconds)
        self.renewer = ForwardingRenewer(self.view, primary, forwarding, self.tasks)

    async def _confirm(self) -> None:
        self.confirmations += 1
        await asyncio.sleep(0)
        if self.confirm_error is not None:
            raise self.confirm_error

    def lead(self) -> None:
        self.view.is_leader = True
        self.lessor.promote(asyncio.get_running_loop().time(), 1.0)

    async def renew(self, lease_id: int) -> int | EtcdError:
        answers: list[int | EtcdError] = []
        self.renewer.renew(lease_id, answers.append)
        await until(lambda: bool(answers))
        return answers[0]


@asynccontextmanager
async def open_fixture(directory: Path, timeout_seconds: float = LONG_SECONDS) -> AsyncIterator[Fixture]:
    fixture = Fixture(directory, timeout_seconds)
    yield fixture
    await fixture.tasks.close()
    assert fixture.failures == []
    fixture.backend.end_batch()
    fixture.backend.close()


@asynccontextmanager
async def leader(leases: LeaderLeases) -> AsyncIterator[str]:
    """A peer port with the lease routes, and nothing else."""
    loop = asyncio.get_running_loop()
    http = HttpServer(application(lease_routes(leases)), loop=loop)
    server = await loop.create_server(http.connection, "127.0.0.1", 0)
    try:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    finally:
        server.close()
        http.abort()
        await server.wait_closed()


def run_check(
    directory: Path, check: Callable[[Fixture, DistantLeases], object], timeout_seconds: float = LONG_SECONDS
) -> None:
    async def scenario() -> None:
        leases = DistantLeases()
        async with open_fixture(directory, timeout_seconds) as fixture, leader(leases) as url:
            fixture.view.leader_id = 9
            fixture.view.urls = [url]
            await check(fixture, leases)  # type: ignore[misc]

    run(scenario())


# -- here


def test_a_leader_that_is_certain_answers_at_once(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            fixture.lead()
            fixture.lessor.grant(7, 10)
            assert await fixture.renew(7) == 10, "the first one waits until a majority has confirmed us"
            answers: list[int | EtcdError] = []
            fixture.renewer.renew(7, answers.append)

            assert answers == [10]
            assert fixture.confirmations == 1

    run(scenario())


def test_a_leader_asks_a_quorum_before_it_denies_a_lease(tmp_path: Path) -> None:
    """A new leader may have granted it a moment ago."""

    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            fixture.lead()
            fixture.lessor.grant(7, 10)
            assert await fixture.renew(7) == 10
            assert (await fixture.renew(8), fixture.confirmations) == (LeaseNotFound(), 2)

            fixture.confirm_error = Timeout()
            assert isinstance(await fixture.renew(8), NotPrimary)
            with pytest.raises(NotPrimary):
                await fixture.renewer.time_to_live(LeaseTimeToLiveRequest(ID=8))

    run(scenario())


def test_a_leader_that_nobody_confirms_promises_nothing(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            fixture.lead()
            fixture.lessor.grant(7, 10)
            fixture.confirm_error = Timeout()

            assert isinstance(await fixture.renew(7), NotPrimary)
            assert fixture.lessor.renewed_count == 0

    run(scenario())


@pytest.mark.slow
def test_a_lease_is_not_missed_while_its_grant_waits_to_be_applied(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            fixture.lead()
            fixture.lessor.grant(7, 10)
            await fixture.renew(7)
            fixture.view.committed_index = 3
            answers: list[int | EtcdError] = []
            fixture.renewer.renew(8, answers.append)
            assert answers == []
            assert isinstance(await fixture.renew(7), TimeoutWaitAppliedIndex)

    run(scenario())


# -- elsewhere


def test_the_leader_is_asked(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        assert await fixture.renew(7) == 60
        assert await fixture.renew(-4) == 60
        assert leases.asked == [7, -4]

    run_check(tmp_path, check)


def test_keep_alives_that_arrive_together_share_requests(tmp_path):
    async def check(fixture, leases):
        ids = list(range(1, BATCH_LEASES_MAX + 3))
        leases.renew = lambda lease_id: asyncio.sleep(0, 2 * lease_id)

        answers = [asyncio.get_running_loop().create_future() for _ in ids]
        for lease_id, answer in zip(ids, answers, strict=True):
            fixture.renewer.renew(lease_id, answer.set_result)

        assert await asyncio.gather(*answers) == [2 * each for each in ids]
        assert sorted(leases.batches) == [ids[:-2], ids[-2:]]

    run_check(tmp_path, check)


def test_a_periodic_keep_alive_waits_for_others_or_for_its_timer(tmp_path, monkeypatch):
    async def check(fixture, leases):
        answers = []
        fixture.renewer.renew_soon(1, answers.append)
        await until(lambda: bool(answers) and fixture.renewer._sending is None)

        monkeypatch.setattr("etcdkit.server.leases.renewer.GATHER_SECONDS", 3600)
        fixture.renewer.renew_soon(2, answers.append)
        await asyncio.sleep(0.05)
        await fixture.renew(3)

        assert (answers, leases.batches) == ([60, 60], [[1], [2, 3]])

    run_check(tmp_path, check)


def test_a_keep_alive_neither_joins_nor_waits_for_a_batch_that_hangs(tmp_path):
    async def check(fixture, leases):
        hanging = asyncio.get_running_loop().create_future()
        leases.renew = lambda lease_id: hanging
        first = asyncio.create_task(fixture.renew(7))
        await until(lambda: bool(leases.batches))
        del leases.renew

        assert await fixture.renew(7) == 60
        hanging.set_result(33)
        assert (await first, leases.batches) == (33, [[7], [7]])

    run_check(tmp_path, check)


def test_a_batch_needs_the_same_confirmation_as_a_single_renewal(tmp_path):
    async def scenario():
        async with open_fixture(tmp_path) as fixture:
            fixture.lead()
            fixture.lessor.grant(7, 10)
            fixture.confirm_error = Timeout()
            with pytest.raises(NotPrimary):
                await fixture.renewer._primary.renew_batch([7])
            assert fixture.lessor.renewed_count == 0

            fixture.confirm_error = None
            assert await fixture.renewer._primary.renew_batch([8, 7]) == [NOT_RENEWED, 10]

    run(scenario())


def test_what_the_leader_does_not_have_is_not_there(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        leases.results = [LeaseNotFound()]

        assert isinstance(await fixture.renew(7), LeaseNotFound)
        assert leases.asked == [7], "which is an answer: nobody else is asked"

    run_check(tmp_path, check)


@pytest.mark.parametrize("refusal", [NotPrimary(), TimeoutWaitAppliedIndex()])
def test_who_cannot_tell_is_asked_again(tmp_path: Path, refusal: EtcdError) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        leases.results = [refusal, refusal, 33]

        assert await fixture.renew(7) == 33
        assert leases.asked == [7, 7, 7]

    run_check(tmp_path, check)


def test_of_several_urls_one_is_enough(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.view.urls.insert(0, "http://127.0.0.1:1")

        assert await fixture.renew(7) == 60

    run_check(tmp_path, check)


def test_a_url_that_drops_packets_does_not_use_up_the_deadline(tmp_path):
    async def check(fixture, leases):
        with dropping() as port:
            fixture.view.urls.insert(0, f"http://127.0.0.1:{port}")
            assert await fixture.renew(7) == 60
            leases.results = [LeaseNotFound()]
            assert await fixture.renew(7) == LeaseNotFound()

    run_check(tmp_path, check)


def test_a_renewal_waits_for_a_leader(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        urls, fixture.view.urls = fixture.view.urls, []
        answers: list[int | EtcdError] = []
        fixture.renewer.renew(7, answers.append)
        for _ in range(5):
            await asyncio.sleep(0)
        assert answers == []
        fixture.view.urls = urls
        await until(lambda: bool(answers))

        assert answers == [60]

    run_check(tmp_path, check)


def test_without_a_leader_the_time_runs_out(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.view.urls = []

        assert isinstance(await fixture.renew(7), NoLeader)

    run_check(tmp_path, check, BRIEF_SECONDS)


def test_with_a_leader_that_never_answers_too(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.view.urls = ["http://127.0.0.1:1"]
        error = await fixture.renew(7)

        assert isinstance(error, Timeout) and error.text == "etcdserver: request timed out"

    run_check(tmp_path, check, BRIEF_SECONDS)


def test_who_becomes_the_leader_while_waiting_answers(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.view.urls = []
        answers: list[int | EtcdError] = []
        fixture.renewer.renew(7, answers.append)
        await asyncio.sleep(0)
        fixture.lead()
        fixture.lessor.grant(7, 10)
        await until(lambda: bool(answers))

        assert answers == [10]

    run_check(tmp_path, check)


def test_who_loses_the_lead_while_waiting_asks_the_successor(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.lead()
        answers: list[int | EtcdError] = []
        fixture.renewer.renew(7, answers.append)
        fixture.view.is_leader = False
        fixture.view.term += 1
        await until(lambda: bool(answers))

        assert answers == [60]

    run_check(tmp_path, check)


def test_what_a_lease_has_left_and_its_keys(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        leases.results = [41, LeaseNotFound()]
        request = LeaseTimeToLiveRequest(ID=7, keys=True)
        described = await fixture.renewer.time_to_live(request)

        assert described == LeaseTimeToLiveResponse(ID=7, TTL=41, grantedTTL=99, keys=[b"a", b"b"])
        with pytest.raises(LeaseNotFound):
            await fixture.renewer.time_to_live(request)

    run_check(tmp_path, check)


def test_the_own_leases_are_described_here(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.lead()
        fixture.lessor.grant(7, 10)

        assert (await fixture.renewer.time_to_live(LeaseTimeToLiveRequest(ID=7))).grantedTTL == 10
        with pytest.raises(LeaseNotFound):
            await fixture.renewer.time_to_live(LeaseTimeToLiveRequest(ID=8))
        assert leases.asked == []

    run_check(tmp_path, check)


class NeverThere(LeaseForwarding):
    """Whenever the leader is looked for, it is this member; whenever it is asked, it is not."""

    async def renew(self, lease_id: int, deadline=None) -> int:
        raise LeaderIsHere

    async def renew_batch(self, lease_ids):
        raise LeaderIsHere


def test_a_lead_that_keeps_moving_is_an_error_of_its_own(tmp_path: Path) -> None:
    async def check(fixture: Fixture, leases: DistantLeases) -> None:
        fixture.renewer._forwarding = NeverThere(fixture.view, fetch, clock=lambda: 0.0, timeout_seconds=1.0)

        assert isinstance(await fixture.renew(7), LeaderChanged)

    run_check(tmp_path, check)


def test_a_renewal_that_waits_at_the_old_leader_goes_to_the_new_one(tmp_path: Path) -> None:
    """The disk of the old leader is frozen, so its leadership check does not end."""

    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture, leader(DistantLeases()) as url:
            fixture.lead()
            check = fixture.renewer._primary._leadership_check
            check._confirm = asyncio.Event().wait
            renewal = asyncio.create_task(fixture.renew(7))
            await until(lambda: check.is_asking)

            fixture.view.is_leader, fixture.view.urls = False, [url]
            fixture.renewer._forwarding.interrupt()

            assert await asyncio.wait_for(renewal, LONG_SECONDS) == 60

    run(scenario())
