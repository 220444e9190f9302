"""Upkeep on a running server: compactions are carried out, and checks with a peer find other data."""

from pathlib import Path
from typing import Any

import pytest
from starlette.responses import Response

from etcdkit.base.errors import Corrupt
from etcdkit.pb.rpc_pb2 import CORRUPT, CompactionRequest, PutRequest
from etcdkit.server.server import Server
from etcdkit.server.upkeep.corruption_check import DataInconsistent
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.unit.embed.server_with_peer import PEER_ID, hash_response, server_with_peer
from tests.unit.server.membership.scripted_peer import Peer


def is_accused(server: Server, member_id: int) -> bool:
    return [alarm.memberID for alarm in server.state.alarms.list_alarms(CORRUPT)] == [member_id]


# -- compaction


def test_an_applied_compaction_removes_the_old_revisions(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            for _ in range(5):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            await server.service.call(kinds.COMPACTION, CompactionRequest(revision=5))
            await until(lambda: not server.store.is_compacting)

            assert server.store.counters.compacted_keys == 3

    run(scenario())


def test_a_compaction_that_a_stop_interrupted_continues_after_the_restart(tmp_path: Path) -> None:
    # The pause after the first batch is longer than the test.
    slow: dict[str, Any] = {"compaction_batch_limit": 2, "compaction_sleep_interval_seconds": 3_600.0}

    async def scenario() -> None:
        async with running_server(tmp_path, **slow) as (server, _):
            for _ in range(9):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            await server.service.call(kinds.COMPACTION, CompactionRequest(revision=9))
            assert server.store.is_compacting
        async with running_server(tmp_path, elect=False) as (server, _):
            await until(lambda: not server.store.is_compacting)
            assert server.store.compact_revision == 9

    run(scenario())


def test_revisions_are_compacted_automatically_by_the_leader(tmp_path: Path) -> None:
    settings: dict[str, Any] = {"auto_compaction_mode": "revision", "auto_compaction_retention": "3"}

    async def scenario() -> None:
        async with running_server(tmp_path, **settings) as (server, _):
            for _ in range(9):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            # Upstream compares every five minutes.
            server.upkeep.tick(server.environment.loop.time() + 301)
            await until(lambda: server.store.compact_revision == server.store.current_revision - 3)

    run(scenario())


@pytest.mark.parametrize(("value_bytes", "expected"), [(1, []), (1_200_000, [1.3])])
def test_the_guard_looks_once_a_second_and_near_its_limit_after_each_entry(tmp_path, value_bytes, expected):
    async def scenario() -> None:
        async with running_server(tmp_path, quota_backend_bytes=2_000_000, reclaim_space_at_percent=100) as (server, _):
            server.periodic.stop()
            server.upkeep.space.tick(server.environment.loop.time())
            await server.service.call(kinds.PUT, PutRequest(key=b"a", value=bytes(value_bytes)))
            looks: list[float] = []
            server.upkeep.space.tick = looks.append
            later = server.environment.loop.time() + 100

            def tick(*seconds: float) -> list[float]:
                looks.clear()
                for each in seconds:
                    server.upkeep.tick(later + each)
                return [round(look - later, 1) for look in looks]

            assert tick(0, 0.5, 0.9, 1.1, 1.2) == [0, 1.1]
            server.raft.applied_index += 1
            assert tick(1.3, 1.4) == expected
            server.raft.applied_index -= 1

    run(scenario())


# -- corruption


def test_the_check_before_serving(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with server_with_peer(tmp_path, initial_corrupt_check=True) as (server, peer):
            own = server.store.hash_kv(0)
            await server.upkeep.check_before_serving(is_new=False)
            peer.answer = hash_response(own)
            await server.upkeep.check_before_serving(is_new=False)
            peer.answer = hash_response(own, hash_=1)
            with pytest.raises(DataInconsistent, match="found data inconsistency with peers"):
                await server.upkeep.check_before_serving(is_new=False)
            await server.upkeep.check_before_serving(is_new=True)

    run(scenario())


def test_a_server_with_other_data_than_its_peers_does_not_start(tmp_path: Path) -> None:
    """It has no Raft snapshot yet, so only its store knows its peers."""
    peer = Peer(Response("", 500))

    async def scenario() -> None:
        async with peer.serve() as url:
            async with running_server(tmp_path) as (server, _):
                await server.cluster.reconfiguration.add_member([url], is_learner=True)
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))
                revision = server.store.current_revision
                peer.answer = hash_response(server.store.hash_kv(0), hash_=1)
            with pytest.raises(DataInconsistent):
                async with running_server(tmp_path, initial_corrupt_check=True):
                    raise AssertionError("it started")
            async with running_server(tmp_path) as (server, _):
                assert server.store.current_revision == revision

    run(scenario())


def test_without_the_flags_no_peer_is_asked(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with server_with_peer(tmp_path) as (server, peer):
            await server.upkeep.check_before_serving(is_new=False)

            assert (peer.requests, server.tasks._tasks) == ([], set())

    run(scenario())


def test_the_periodic_check_raises_the_alarm_and_the_cluster_refuses_writes(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with server_with_peer(tmp_path, corrupt_check_time_seconds=0.001) as (server, peer):
            asked = len(peer.requests)
            # A check that began before the last put would compare its older hash with this answer.
            await until(lambda: len(peer.requests) > asked + 1)
            peer.answer = hash_response(server.store.hash_kv(0))
            asked = len(peer.requests)
            await until(lambda: len(peer.requests) > asked + 2)
            assert not server.state.alarms.is_raised(CORRUPT)
            peer.answer = hash_response(server.store.hash_kv(0), hash_=1)
            await until(lambda: is_accused(server, PEER_ID))

            with pytest.raises(Corrupt):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))

    run(scenario())


def test_hashes_of_compactions_are_compared(tmp_path: Path) -> None:
    settings = {"compact_hash_check_enabled": True, "compact_hash_check_time_seconds": 0.001}

    async def scenario() -> None:
        async with server_with_peer(tmp_path, **settings) as (server, peer):
            before = server.store.hash_kv(6)
            peer.answer = hash_response(before)
            await server.service.call(kinds.COMPACTION, CompactionRequest(revision=6))
            await server.upkeep.compactions.wait_finished()
            assert server.store.compaction.hashes.list_newest_first()[0].hash == before.hash
            await until(lambda: bool(peer.requests))
            assert peer.requests[0][3] == b'{"revision":6}'
            assert not server.state.alarms.is_raised(CORRUPT)

            peer.answer = hash_response(before, hash_=1)
            await server.service.call(kinds.COMPACTION, CompactionRequest(revision=7))
            await server.upkeep.compactions.wait_finished()
            peer.answer = hash_response(server.store.compaction.hashes.list_newest_first()[0], hash_=1)
            # With two members there is no majority, so the alarm names no member.
            await until(lambda: is_accused(server, 0))

    run(scenario())


def test_compactions_are_not_hashed_without_the_flag(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            for _ in range(8):
                await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            await server.service.call(kinds.COMPACTION, CompactionRequest(revision=6))
            await server.upkeep.compactions.wait_finished()

            assert server.store.compaction.hashes.list_newest_first() == []

    run(scenario())
