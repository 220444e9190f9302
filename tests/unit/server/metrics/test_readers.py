"""What a scrape reads: peers and their round trips, the v2 store, the disk, promotions. See also test_ops."""

from pathlib import Path

import pytest

from etcdkit.api.gateway.origin import HttpOrigin
from etcdkit.pb.rpc_pb2 import LeaseGrantRequest, PutRequest, RangeRequest
from etcdkit.server.metrics.families import FAMILIES
from etcdkit.server.metrics.readers import refresh
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.server.running_server import running_server


def read(server, name):
    return next(family.read(server) for family in FAMILIES if family.name == name)


def test_peers_are_named_by_their_ids(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            counters = server.peers.network.metrics()
            counters.active[0xABC] = 1
            counters.traffic[0xABC].sent_bytes = 70
            counters.round_trips.add(0xABC, 0.5)
            counters.snapshot_receives.add(0xDEF, 2.0)
            refresh(server)
            refresh(server)

            assert read(server, "etcd_network_active_peers") == {("d46c78f094ae4bda", "abc"): 1}
            assert read(server, "etcd_network_peer_sent_bytes_total") == {("abc",): 70}
            assert server.metrics.peer_round_trip_time_seconds["abc",].count == 1, "an observation counts once"
            assert server.metrics.snapshot_receive_total_duration_seconds["def",].sum == 2.0
            assert server.metrics.snap_db_save_total_duration_seconds.sum == 2.0

    run(scenario())


def test_applying_is_measured_by_kind(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))
            await server.cluster.publish("one", ())
            refresh(server)

            counts = {labels: histogram.count for labels, histogram in server.metrics.apply_duration_seconds.items()}
            assert counts["v3", "Put", "true"] == counts["v3", "LeaseGrant", "true"] == 1
            assert counts["v2", "PUT", "true"] >= 1
            assert (server.metrics.lease_ttl_total.count, server.metrics.lease_ttl_total.sum) == (1, 60)
            assert read(server, "etcd_debugging_store_writes_total")["set",] >= 1
            assert server.metrics.wal_write_duration_seconds.count > 0

    run(scenario())


def test_promotions_are_counted_by_what_came_of_them(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            server.cluster.reconfiguration.promotions_succeeded = 2
            server.cluster.reconfiguration.promotions_failed["etcdserver: member not found"] = 3
            server.heartbeat_delay.total = 4
            refresh(server)

            assert read(server, "etcd_server_learner_promote_successes") == 2
            assert read(server, "etcd_server_learner_promote_failures") == {("etcdserver: member not found",): 3}
            assert read(server, "etcd_server_heartbeat_send_failures_total") == 4

    run(scenario())


@pytest.mark.parametrize(("version", "expected"), [("auto", (0, 0, 0)), ("3.6", (1, 1, 0)), ("3.7", (1, 1, 1))])
def test_newer_metrics_come_with_their_version(tmp_path, version, expected):
    async def scenario():
        async with running_server(tmp_path, behave_as=version) as (server, api):
            await api.local.unary(
                b"/etcdserverpb.KV/Range", RangeRequest(key=b"a").SerializeToString(), HttpOrigin([], "")
            )
            refresh(server)

            metrics = server.metrics
            requests = [labels for labels in metrics.request_duration_seconds if labels == ("Range", "true")]
            known_peers = read(server, "etcd_network_known_peers")
            assert (len(known_peers), len(metrics.range_duration_seconds), len(requests)) == expected

    run(scenario())
