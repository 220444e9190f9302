"""A whole server: the order of a turn, what a change of the leader or of the members causes, failures, and the stop."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from etcdkit.base.errors import PeerURLExist, Stopped
from etcdkit.base.invariant import InvariantError, MemberRemoved
from etcdkit.pb.rpc_pb2 import PutRequest, WatchRequest, WatchResponse
from etcdkit.pb.rpc_pb2 import WatchCreateRequest as Create
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.server import LEADERLESS_ELECTIONS_MAX
from etcdkit.state.apply.applier import Result
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import PEER_URL, make_config, open_alone, running_server
from tests.unit.api.v3.fake_call import FakeCall


class Recorder:
    """A listener that notes the calls of the server in their order, except those that come in each turn."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.ticks: list[float] = []

    def adapt(self, listener: ApiListener) -> ApiListener:
        def note(name: str) -> None:
            self.calls.append(name)

        def deliver(answers: Sequence[tuple[int, Result]]) -> None:
            self.calls += [f"answer {call_id}" for call_id, _ in answers]

        return replace(
            listener,
            deliver=deliver,
            write_events=lambda: note("events"),
            flush=lambda: note("flush"),
            tick=self.ticks.append,
            on_leaderless=lambda: note("leaderless"),
            on_status_change=lambda: note("status"),
            on_failure=lambda: note("failure"),
        )

    def take(self, *names: str) -> list[str]:
        """Return the calls since the last time; only those with these names, if there are any."""
        taken, self.calls = self.calls, []
        return [call for call in taken if not names or call in names]


# -- a turn


def test_a_turn_writes_answers_then_events_and_flushes_them_together(tmp_path: Path) -> None:
    recorder = Recorder()

    async def scenario() -> None:
        async with running_server(tmp_path, adapt=recorder.adapt) as (server, _):

            async def put(call_id: int) -> list[str]:
                recorder.take()
                request = PutRequest(key=b"a")
                server.service.submit(call_id, kinds.PUT, request, request.SerializeToString())
                await until(lambda: f"answer {call_id}" in recorder.calls and recorder.calls[-1] == "flush")
                calls = recorder.take()
                return calls[calls.index(f"answer {call_id}") :]

            assert (await put(1))[:2] == ["answer 1", "flush"], "there is no watcher"
            server.watches.create(server.watches.open_stream(), Create(key=b"a"))
            assert (await put(2))[:3] == ["answer 2", "events", "flush"]

    run(scenario())


def test_changes_reach_the_watchers_in_order(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            await server.service.call(kinds.PUT, PutRequest(key=b"unwatched"))
            call = FakeCall()
            watch = api.watch.open(call)
            everything = Create(key=b"\0", range_end=b"\0")
            watch.on_message(WatchRequest(create_request=everything).SerializeToString())
            call.take()
            for number in range(3):
                await server.service.call(kinds.PUT, PutRequest(key=b"%d" % number))
            await until(lambda: len(call.written) == 3)

            responses = [WatchResponse.FromString(message) for message in call.take()]
            assert [event.kv.key for response in responses for event in response.events] == [b"0", b"1", b"2"]
            watch.on_close(0)

    run(scenario())


# -- time


def test_ticks_and_slow_tasks_come_by_themselves(tmp_path: Path) -> None:
    """The member is elected by raft's own clock."""
    recorder = Recorder()
    settings = {"heartbeat_interval_ms": 5, "election_timeout_ms": 50}

    async def scenario() -> None:
        async with running_server(tmp_path, elect=False, adapt=recorder.adapt, **settings) as (server, _):
            await until(lambda: server.raft.is_leader and len(recorder.ticks) >= 2)

    run(scenario())


def test_an_exception_of_the_listener_ends_the_member_and_the_first_reason_is_kept(tmp_path: Path) -> None:
    has_started = asyncio.Event()

    def broken(now: float) -> None:
        if has_started.is_set():
            raise InvariantError("broken")

    async def scenario() -> None:
        async with running_server(tmp_path, adapt=lambda listener: replace(listener, tick=broken)) as (server, _):
            has_started.set()
            error = await asyncio.shield(server.fatal)
            server.on_failure(RuntimeError("later"))

            assert isinstance(error, InvariantError) and server.raft_loop.has_failed
            assert server.fatal.result() is error
            with pytest.raises(Stopped):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))

    run(scenario())


# -- the leader


def test_streams_that_require_a_leader_end_after_three_elections_without_one(tmp_path: Path) -> None:
    recorder = Recorder()

    async def scenario() -> None:
        async with running_server(tmp_path, adapt=recorder.adapt) as (server, _):
            clock = server.environment.loop.time
            server._end_leaderless(clock() + 1000)
            assert recorder.take("leaderless") == [], "there is a leader"
            server.on_leader_change(0, is_self=False)
            assert not server.state.lessor.is_primary
            limit_seconds = LEADERLESS_ELECTIONS_MAX * 1.0
            server._end_leaderless(clock() + limit_seconds - 0.5)
            assert recorder.take("leaderless") == []
            server._end_leaderless(clock() + limit_seconds + 0.1)
            server._end_leaderless(clock() + limit_seconds + 9)

            assert recorder.take("leaderless") == ["leaderless"]

    run(scenario())


def test_a_new_leader_in_time_saves_the_streams(tmp_path: Path) -> None:
    recorder = Recorder()

    async def scenario() -> None:
        async with running_server(tmp_path, adapt=recorder.adapt) as (server, _):
            recorder.take()
            server.on_leader_change(0, is_self=False)
            server.on_leader_change(7, is_self=False)
            server._end_leaderless(server.environment.loop.time() + 1000)

            assert recorder.take("leaderless", "status") == ["status", "status"]
            assert server.leader_changes_seen == 2, "itself at first, then 7"

    run(scenario())


# -- the members


def test_the_transport_follows_changes_of_the_membership(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            reconfiguration, network = server.cluster.reconfiguration, server.peers.network
            learner, _ = await reconfiguration.add_member(["http://127.0.0.1:1"], is_learner=True)
            assert network.peer_ids() == [learner.id]
            with pytest.raises(PeerURLExist):
                await reconfiguration.update_member(learner.id, [PEER_URL])
            await reconfiguration.update_member(learner.id, ["http://127.0.0.1:2"])
            assert server.peers._known == {learner.id: ("http://127.0.0.1:2",)}
            await reconfiguration.remove_member(learner.id, recheck=always_permitted)

            assert network.peer_ids() == []
            assert not server.fatal.done()

    run(scenario())


def test_a_peer_s_report_of_the_removal_ends_the_member_at_once(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            server.peers.on_removed_here()
            assert isinstance(server.fatal.result(), MemberRemoved)

    run(scenario())


# -- start and stop


def test_a_commit_of_the_backend_before_the_start_does_no_harm(tmp_path: Path) -> None:
    """The backend's worker wakes the raft loop when it has committed. A check of the peers' hashes delays the start."""

    async def scenario() -> None:
        server = open_alone(make_config(tmp_path))
        server.raft_loop.schedule()
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert not server.raft_loop.has_failed
        await server.start(ApiListener(recheck=lambda call_id: None))
        server.be_elected_soon()
        await until(lambda: server.raft.is_leader)
        await server.service.call(kinds.PUT, PutRequest(key=b"a"))
        await server.refuse_requests()
        await server.stop()
        server.close()

    run(scenario())


def test_a_stopped_server_refuses_requests(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, elect=False) as (server, _):
            waiting = asyncio.ensure_future(server.service.call(kinds.PUT, PutRequest(key=b"a")))
            await asyncio.sleep(0)
            await server.refuse_requests()
            for call in (waiting, server.service.call(kinds.PUT, PutRequest(key=b"b"))):
                with pytest.raises(Stopped):
                    await call

    run(scenario())


def test_publishing_raises_what_ended_the_member(tmp_path: Path) -> None:
    """It does not wait for a leader that never comes."""

    async def scenario() -> None:
        async with running_server(tmp_path, elect=False) as (server, _):
            publishing = asyncio.ensure_future(server.publish(("http://c:1",)))
            await asyncio.sleep(0)
            server.raft_loop.fail(InvariantError("broken"))
            with pytest.raises(InvariantError, match="broken"):
                await publishing

    run(scenario())
