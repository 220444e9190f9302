"""Leases on a running server: expired ones are revoked through the log, a few at a time, only by a real leader."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any, cast

import pytest

from etcdkit.base.errors import Timeout
from etcdkit.pb.rpc_pb2 import LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.leases.leases import Leases
from etcdkit.server.requests.service import Service
from etcdkit.server.server import Server
from etcdkit.state.lease.expiry import REVOKES_IN_FLIGHT_MAX
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.unit.embed.server_with_peer import server_with_peer

LEASES = 10 * REVOKES_IN_FLIGHT_MAX
TTL_SECONDS = 600


class QuorumRounds:
    """A server's service, but the test decides whether a quorum confirms the leader."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self.rounds: list[asyncio.Future[None]] = []

    def __getattr__(self, name: str) -> Any:
        return getattr(self._service, name)

    def wait_linearizable(self) -> asyncio.Future[None]:
        self.rounds.append(asyncio.get_running_loop().create_future())
        return self.rounds[-1]


def make_leases(
    server: Server,
    *,
    later_seconds: float = 0.0,
    service: object = None,
    clock: Callable[[], float] | None = None,
) -> Leases:
    """Return other leases of this server, whose clock is ahead of the server's own: only here they have expired."""
    return Leases(
        server.state.lessor,
        cast(Service, service or server.service),
        server.leader,
        ApplyWait(server.raft),
        clock=clock or server.environment.loop.time,
        lease_clock=lambda: server.leases.clock() + later_seconds,
        fetch=server.environment.fetch,
        settings=server.settings,
        tasks=server.tasks,
        member_id=server.member_id,
        log=server.log,
    )


def grant(server: Server, count: int = LEASES) -> None:
    for lease_id in range(1, count + 1):
        server.state.lessor.grant(lease_id, TTL_SECONDS)
    server.backend.end_batch()


def test_a_leader_gives_leases_their_time_and_revokes_them_through_the_log(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, elect=False) as (server, _):
            assert not server.state.lessor.is_primary
            server.be_elected_soon()
            await until(lambda: server.state.lessor.is_primary and server.service.is_leader)
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))
            await server.service.call(kinds.PUT, PutRequest(key=b"a", lease=7))
            revision = server.store.current_revision
            make_leases(server, later_seconds=58.0).end_expired()
            assert not server.tasks._tasks
            expired = make_leases(server, later_seconds=61.0)
            expired.end_expired()
            await until(lambda: len(server.state.lessor) == 0 and not server.tasks._tasks)

            assert (server.store.keys_total, server.store.current_revision) == (0, revision + 1)
            assert expired.expired_total == 1

    run(scenario())


def test_one_call_revokes_all_expired_leases(tmp_path: Path) -> None:
    """Only some are in flight at a time; each that is done makes room for the next."""

    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            grant(server)
            leases = make_leases(server, later_seconds=2 * TTL_SECONDS)
            leases.end_expired()
            await until(lambda: leases.expired_total == LEASES)

            assert len(server.state.lessor) == 0

    run(scenario())


def test_a_leader_that_is_elected_again_forgets_which_leases_had_expired(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            grant(server)
            leases = make_leases(server, later_seconds=2 * TTL_SECONDS)
            leases.end_expired()
            await until(lambda: leases.expired_total > 0)
            leases.on_leader_change(is_self=True)
            leases.start_expiry()
            revoked_most = leases.expired_total + REVOKES_IN_FLIGHT_MAX
            await until(lambda: not server.tasks._tasks)

            assert leases.expired_total <= revoked_most < LEASES

    run(scenario())


def test_after_the_stop_nothing_more_is_proposed(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            grant(server)
            make_leases(server, later_seconds=2 * TTL_SECONDS).end_expired()
            server.service.stop()
            await until(lambda: not server.tasks._tasks and server.raft_loop.is_quiet)

            assert len(server.state.lessor) >= LEASES - REVOKES_IN_FLIGHT_MAX

    run(scenario())


@pytest.mark.slow
def test_a_leader_that_was_paused_asks_a_quorum_before_it_revokes(tmp_path: Path) -> None:
    """etcd issue 15247: another member may lead by now, and the leases may have been renewed there."""

    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            quorum, paused_seconds = QuorumRounds(server.service), 0.0
            now = server.environment.loop.time()
            leases = make_leases(
                server, later_seconds=2 * TTL_SECONDS, service=quorum, clock=lambda: now + paused_seconds
            )

            async def wait_asked(rounds: int) -> None:
                """Call `end_expired` again and again, as the server does: the pacer looks for leases twice a second."""
                while len(quorum.rounds) < rounds:
                    leases.end_expired()
                    await asyncio.sleep(0.01)

            leases.end_expired()
            await asyncio.sleep(0)
            assert not quorum.rounds, "no lease has expired"

            grant(server)
            log_end = server.raft.last_index
            await wait_asked(1)
            leases.end_expired()
            await until(lambda: server.raft_loop.is_quiet)
            assert (len(quorum.rounds), server.raft.last_index) == (1, log_end), "it waits for the answer"
            quorum.rounds[0].set_exception(Timeout())
            await until(lambda: not server.tasks._tasks)
            assert server.raft.last_index == log_end, "there was no quorum"

            await wait_asked(2)
            quorum.rounds[1].set_result(None)
            await until(lambda: leases.expired_total == LEASES)

            paused_seconds = 600.0
            grant(server, 1)
            await wait_asked(3)
            assert len(server.state.lessor) == 1, "the confirmation is ten minutes old"
            quorum.rounds[2].cancel()

    run(scenario())


def test_remaining_times_are_proposed_with_the_flag(tmp_path: Path) -> None:
    settings: dict[str, Any] = {"enable_lease_checkpoint": True, "enable_lease_checkpoint_persist": True}

    async def scenario() -> None:
        async with running_server(tmp_path, **settings) as (server, _):
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=3600))
            log_end = server.raft.last_index
            make_leases(server, later_seconds=1.0).end_expired()
            make_leases(server, later_seconds=301.0).end_expired()
            await until(lambda: server.raft.applied_index > log_end)

            assert server.state.lessor._leases[7].remaining_ttl == pytest.approx(3600 - 301, abs=2)

    run(scenario())


def test_the_leader_answers_for_its_own_leases(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with server_with_peer(tmp_path) as (server, peer):
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))

            assert (await server.leases.renewer.time_to_live(LeaseTimeToLiveRequest(ID=7))).grantedTTL == 60
            assert peer.requests == []

    run(scenario())


def test_the_timer_runs_only_while_there_are_leases(tmp_path):
    async def scenario():
        async with running_server(tmp_path) as (server, _):
            leases, lessor = server.leases, server.state.lessor
            await until(lambda: lessor.is_primary and not leases.needs_timer)
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=TTL_SECONDS))
            leases.clock._now += 2 * TTL_SECONDS

            await until(lambda: leases.expired_total == 1 and not leases.needs_timer)

    run(scenario())


def test_leases_do_not_age_while_renewals_wait_for_an_overdue_round(tmp_path):
    async def scenario():
        async with running_server(tmp_path) as (server, _):
            grant(server, 1)
            quorum, now, clock = QuorumRounds(server.service), 0.0, server.leases.clock
            check = server.leases._leadership_check
            check._confirm, check._clock = quorum.wait_linearizable, lambda: now
            renewal = asyncio.create_task(server.leases.primary.renew(1))
            await until(lambda: bool(quorum.rounds))
            assert not server.leases.are_renewals_stalled

            now += 2 * server.settings.election_timeout_seconds
            await until(lambda: clock.is_paused)
            paused_at = clock()
            await asyncio.sleep(0.02)
            assert clock() == paused_at

            quorum.rounds[0].set_result(None)
            assert await renewal == TTL_SECONDS
            await until(lambda: clock() > paused_at)

    run(scenario())
