"""A server is built from its files: new ones, those of an earlier run, and what a crash left."""

from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.pb.rpc_pb2 import LeaseGrantRequest, PutRequest, RangeRequest, RangeResponse
from etcdkit.server.requests.quota import QUOTA_BYTES_DEFAULT
from etcdkit.server.upkeep.auto_compaction import AutoCompaction
from etcdkit.state.auth.token_options import TokenOptionsError
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import config_of, make_config, open_alone, running_server


def test_a_new_member_has_etcds_ids_and_takes_writes(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            assert (f"{server.member_id:x}", f"{server.cluster_id:x}") == ("d46c78f094ae4bda", "aa60e965f8e2bda6")
            assert (await server.service.call(kinds.PUT, PutRequest(key=b"a"))).revision == 2
            assert server.quota.limit_bytes == QUOTA_BYTES_DEFAULT

    run(scenario())


def test_a_restart_knows_keys_leases_and_members(tmp_path: Path) -> None:
    async def first() -> None:
        async with running_server(tmp_path) as (server, _):
            await server.cluster.publish("one", ("http://c:1",))
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))
            await server.service.call(kinds.PUT, PutRequest(key=b"a", value=b"v", lease=7))

    async def second() -> None:
        async with running_server(tmp_path, elect=False) as (server, _):
            answer = server.store.range(RangeRequest(key=b"a"))
            assert [kv.value for kv in RangeResponse.FromString(answer.body).kvs] == [b"v"]
            assert server.state.lessor.keys_of(7) == [b"a"]
        async with running_server(tmp_path) as (server, _):
            (member,) = server.membership.get_members()
            assert (member.name, server.membership.version) == ("one", "3.5.0")
            assert server.store.current_revision == 2

    run(first())
    run(second())


def test_a_start_that_fails_leaves_the_files_unlocked(tmp_path: Path) -> None:
    async def scenario() -> None:
        with pytest.raises(TokenOptionsError):
            open_alone(make_config(tmp_path, auth_token="unknown"))
        async with running_server(tmp_path) as (server, _):
            assert server.raft.is_leader and server.recovered.entries == []

    run(scenario())


def test_a_clean_stop_leaves_the_commit_index_in_the_log(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            committed = server.raft.committed_index
        async with running_server(tmp_path, elect=False) as (server, _):
            assert server.recovered.hard_state.commit == committed

    run(scenario())


def test_after_a_failure_the_stop_adds_nothing(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            committed = server.raft.committed_index
            server.raft_loop.fail(RuntimeError("broken"))
        async with running_server(tmp_path, elect=False) as (server, _):
            assert server.recovered.hard_state.commit < committed
        async with running_server(tmp_path) as (server, _):
            assert server.store.current_revision == 2, "what was acknowledged is still there"

    run(scenario())


def test_a_lost_store_is_made_again_from_the_whole_log(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            for number in range(5):
                await server.service.call(kinds.PUT, PutRequest(key=b"%d" % number))
            expected = server.store.hash_kv().hash
        (config_of(server).member_path / "snap/db").unlink()
        async with running_server(tmp_path) as (server, _):
            assert (server.store.keys_total, server.store.hash_kv().hash) == (5, expected)

    run(scenario())


def test_a_lost_store_behind_a_snapshot_is_refused(tmp_path: Path) -> None:
    """The entries before the snapshot are in no log: starting would lose them in silence."""

    async def scenario() -> None:
        async with running_server(tmp_path, snapshot_count=3) as (server, _):
            for number in range(9):
                await server.service.call(kinds.PUT, PutRequest(key=b"%d" % number))
            await until(
                lambda: (
                    bool(list((config_of(server).member_path / "snap").glob("*.snap")))
                    and server.environment.disk.is_idle
                )
            )
        (config_of(server).member_path / "snap/db").unlink()
        with pytest.raises(StorageError, match="the log begins after the snapshot"):
            async with running_server(tmp_path):
                pass

    run(scenario())


def test_settings_reach_their_parts(tmp_path: Path) -> None:
    async def scenario() -> None:
        settings: dict[str, Any] = {
            "quota_backend_bytes": -1,
            "auto_compaction_retention": "5",
            "auto_compaction_mode": "revision",
            "wal_dir": str(tmp_path / "wal"),
            "election_timeout_ms": 4000,
            "enable_lease_checkpoint_persist": True,
        }
        async with running_server(tmp_path, **settings) as (server, _):
            assert server.quota.limit_bytes is None
            assert isinstance(server.upkeep._auto_compaction, AutoCompaction)
            assert list((tmp_path / "wal").glob("*.wal"))
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=1))
            assert server.state.lessor._leases[7].ttl == 6, "one and a half elections"
            assert server.state.lessor.are_checkpoints_persisted

    run(scenario())


def test_two_servers_cannot_have_the_same_files(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            with pytest.raises(StorageError):
                open_alone(make_config(tmp_path))

    run(scenario())


def test_timeouts_for_peers_follow_the_flags(tmp_path: Path) -> None:
    """The flags raise them, but not below five seconds. Heartbeats are as frequent as other members expect them."""

    async def scenario() -> None:
        settings: dict[str, Any] = {
            "raft_read_timeout_seconds": 60.0,
            "raft_write_timeout_seconds": 1.0,
            "election_timeout_ms": 3_000,
        }
        async with running_server(tmp_path, elect=False, **settings) as (server, _):
            timeouts = server.peers.network.world.timeouts
            assert (timeouts.read_seconds, timeouts.write_seconds, timeouts.dial_seconds) == (60.0, 5.0, 4.0)
            assert timeouts.link_heartbeat_seconds < 5 / 2 and timeouts.idle_seconds < 5

    run(scenario())
