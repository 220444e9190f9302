"""The server: what follows from applied entries, from time, and from a failure."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.base.errors import PeerURLExist
from etcdkit.base.invariant import InvariantError
from etcdkit.pb.rpc_pb2 import PutRequest, WatchCreateRequest, WatchResponse
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.server import LEADERLESS_ELECTIONS_MAX
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import PEER_URL, RecordingNetwork, open_member


def test_watchers_get_changes_in_order(tmp_path: Path) -> None:
    writes: list[int] = []

    async def scenario() -> None:
        async with open_member(
            tmp_path, listener=ApiListener(write_events=lambda: writes.append(1), recheck=lambda call_id: None)
        ) as member:
            await member.elect()
            await member.service.call(kinds.PUT, PutRequest(key=b"before"))
            assert writes == [], "there is no watcher"
            member.watches.create(member.watches.open_stream(), WatchCreateRequest(key=b"\0", range_end=b"\0"))
            for number in range(3):
                await member.service.call(kinds.PUT, PutRequest(key=b"%d" % number))

            responses = [
                WatchResponse.FromString(message)
                for _, items in member.watches.take_output()
                for item in items
                for message in ([item] if isinstance(item, bytes) else item.messages())
            ]
            assert [event.kv.key for response in responses for event in response.events] == [b"0", b"1", b"2"]
            assert len(writes) == 3

    run(scenario())


# -- time


@pytest.mark.parametrize(("next_leader", "calls"), [(0, 1), (7, 0)])
def test_streams_end_after_three_elections_without_a_leader(tmp_path: Path, next_leader: int, calls: int) -> None:
    ended: list[int] = []

    async def scenario() -> None:
        async with open_member(
            tmp_path, listener=ApiListener(on_leaderless=lambda: ended.append(1), recheck=lambda call_id: None)
        ) as member:
            await member.elect()
            limit = LEADERLESS_ELECTIONS_MAX * member.settings.election_timeout_seconds
            member._end_leaderless(member.loop.time() + 1000)
            assert ended == [], "there is a leader"
            member.on_leader_change(0, is_self=False)
            assert not member.state.lessor.is_primary
            member._end_leaderless(member.loop.time() + limit - 1.0)
            assert ended == []
            if next_leader:
                member.on_leader_change(next_leader, is_self=False)
            for later in (0.1, 9.0):
                member._end_leaderless(member.loop.time() + limit + later)

            assert len(ended) == calls
            assert member.leader_changes_seen == (2 if next_leader else 1), "no leader is no new leader"

    run(scenario())


def test_timers_elect_a_leader_and_call_the_listener(tmp_path: Path) -> None:
    ticks: list[float] = []

    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False, heartbeat_interval_ms=5, election_timeout_ms=50) as member:
            await member.start(ApiListener(tick=ticks.append, recheck=lambda call_id: None))
            await until(lambda: member.raft.is_leader and len(ticks) >= 2)

    run(scenario())


def test_an_exception_in_a_periodic_task_stops_the_member(tmp_path: Path) -> None:
    def fail(now: float) -> None:
        raise InvariantError("broken")

    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False) as member:
            await member.start(ApiListener(tick=fail, recheck=lambda call_id: None))
            error = await asyncio.shield(member.fatal)
            member.on_failure(RuntimeError("later"))

            assert isinstance(error, InvariantError) and member.raft_loop.has_failed
            assert member.fatal.result() is error, "the first reason is kept"

    run(scenario())


def test_the_only_member_shortens_its_first_election(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            member.be_elected_soon()
            await until(lambda: member.raft.is_leader)

    run(scenario())


def test_a_stop_waits_for_the_last_writes(tmp_path: Path) -> None:
    async def first_run() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            member.propose(kinds.PUT, PutRequest(key=b"last"))

    async def second_run() -> None:
        async with open_member(tmp_path) as member:
            await until(lambda: member.raft.applied_index == member.raft.committed_index)
            assert member.store.keys_total == 1

    run(first_run())
    run(second_run())


def test_nothing_runs_on_the_closed_files(tmp_path: Path) -> None:
    steps: list[str] = []

    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            await member.put(1)
        member.backend._next_reader_check = 0.0  # as every 10 seconds: the next turn would use LMDB
        member.raft_loop.schedule()  # as the backend's thread does after the last commit
        member.raft_loop.guard(lambda: steps.append("a timer of a read or a watch"))
        for _ in range(3):
            await asyncio.sleep(0)

        assert not member.fatal.done(), member.fatal.result()
        assert steps == []

    run(scenario())


def test_a_task_that_begins_during_the_stop_ends_before_the_files_close(tmp_path: Path) -> None:
    async def scenario() -> None:
        tasks: list[asyncio.Task[None]] = []

        class LateNetwork(RecordingNetwork):
            async def close(self) -> None:
                tasks.append(member.tasks.start(asyncio.sleep(3600)))
                await super().close()

        async with open_member(tmp_path, network_type=LateNetwork) as member:
            await member.elect()

        assert [task.cancelled() for task in tasks] == [True]

    run(scenario())


# -- membership


def test_the_listener_learns_of_each_change_of_the_members(tmp_path: Path) -> None:
    changes: list[int] = []

    async def scenario() -> None:
        async with open_member(
            tmp_path, listener=ApiListener(on_status_change=lambda: changes.append(1), recheck=lambda call_id: None)
        ) as member:
            await member.elect()
            changes.clear()
            reconfiguration = member.cluster.reconfiguration
            newcomer, _ = await reconfiguration.add_member(["http://127.0.0.1:1"], is_learner=True)
            with pytest.raises(PeerURLExist):
                await reconfiguration.update_member(newcomer.id, [PEER_URL])
            await reconfiguration.update_member(newcomer.id, ["http://127.0.0.1:2"])
            await reconfiguration.remove_member(newcomer.id, recheck=always_permitted)

            assert len(changes) == 4, "a refused change is an entry of the log, too"
            assert [kind for kind, _, _ in member.network.told] == ["add", "update", "remove"]
            assert not member.fatal.done()

    run(scenario())
