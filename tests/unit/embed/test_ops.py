"""What /health and /metrics show of a running server."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.api.ops.source import OpsSource, RaisedAlarm
from etcdkit.base.errors import Stopped
from etcdkit.embed.ops import ServerOps
from etcdkit.pb.rpc_pb2 import NOSPACE, AlarmRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.server.running_server import running_server


def metrics(ops: ServerOps) -> dict[str, float]:
    found = {}
    for line in ops.metrics_text().decode().splitlines():
        if line and not line.startswith("#"):
            name, _, value = line.rpartition(" ")
            found[name] = float(value)
    return found


def test_a_server_is_a_source_for_the_ops_pages(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            source: OpsSource = ServerOps(server)

            assert source.versions()["etcdcluster"] == "not_decided"
            await server.cluster.publish("one", ())
            assert source.versions()["etcdcluster"] == "3.5.0"
            assert (source.leader_id(), source.is_learner(), source.alarms()) == (server.member_id, False, [])
            assert source.health is server.metrics.health

    run(scenario())


def test_alarms_are_named(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            request = AlarmRequest(action=AlarmRequest.ACTIVATE, memberID=7, alarm=NOSPACE)
            await server.service.call(kinds.ALARM, request)

            assert ServerOps(server).alarms() == [RaisedAlarm(7, "NOSPACE")]

    run(scenario())


def test_raft_status_tells_the_role(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, elect=False) as (server, _):
            before = ServerOps(server).raft_status()
            assert (before["raftState"], before["lead"], before["id"]) == ("StateFollower", "0", "d46c78f094ae4bda")
        async with running_server(tmp_path) as (server, _):
            after = ServerOps(server).raft_status()
            assert (after["raftState"], after["lead"]) == ("StateLeader", "d46c78f094ae4bda")
            assert after["commit"] == after["applied"] == server.raft.applied_index

    run(scenario())


def test_a_check_reads_as_a_client_would(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, elect=False, initial_election_tick_advance=False) as (server, _):
            ops = ServerOps(server)
            await ops.check_read(serializable=True)
            waiting = asyncio.ensure_future(ops.check_read(serializable=False))
            await asyncio.sleep(0)
            assert not waiting.done(), "there is no leader"
            server.service.stop()
            with pytest.raises(Stopped):
                await waiting
        async with running_server(tmp_path) as (server, _):
            await ServerOps(server).check_read(serializable=False)

    run(scenario())


def test_metrics_count_what_was_done(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            for number in range(3):
                await server.service.call(kinds.PUT, PutRequest(key=b"%d" % number))
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))
            await server.service.call(kinds.LEASE_REVOKE, LeaseRevokeRequest(ID=7))
            found = metrics(ServerOps(server))

            expected = {
                "etcd_mvcc_put_total": 3,
                "etcd_debugging_mvcc_keys_total": 3,
                "etcd_debugging_mvcc_current_revision": 4,
                "etcd_debugging_lease_granted_total": 1,
                "etcd_debugging_lease_revoked_total": 1,
                "etcd_server_has_leader": 1,
                "etcd_server_is_leader": 1,
                "etcd_server_leader_changes_seen_total": 1,
                "etcd_server_proposals_applied_total": server.raft.applied_index,
                "etcd_server_proposals_pending": 0,
                "etcd_server_quota_backend_bytes": 2 << 30,
                "etcd_mvcc_db_total_size_in_bytes": server.backend.size_bytes(),
            }
            assert {name: found[name] for name in expected} == expected
            assert found["etcd_disk_wal_fsync_duration_seconds_count"] > 0

    run(scenario())


def test_a_scrape_shows_the_server_as_it_is_then(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            ops = ServerOps(server)
            before = metrics(ops)["etcd_mvcc_put_total"]
            await server.service.call(kinds.PUT, PutRequest(key=b"a"))

            assert (before, metrics(ops)["etcd_mvcc_put_total"]) == (0, 1)

    run(scenario())
