"""Watch streams of a process: the server's events, to the client of each stream."""

from etcdkit.pb import rpc_pb2
from sim.workloads.requests import ALL_KEYS, Put
from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess
from sim.world.watches import WatchStreams
from tests.unit.sim.worlds import Asker, make_cluster, wait_for_leader

Seen = list[tuple[int, int]]  # (stream, revision of an event)


def make_streams() -> tuple[SimulatedCluster, SimulatedProcess, WatchStreams, Seen]:
    cluster = make_cluster()
    leader = cluster.processes[wait_for_leader(cluster)]
    seen: Seen = []

    def note(stream: int, response: rpc_pb2.WatchResponse) -> None:
        seen.extend([(stream, event.kv.mod_revision) for event in response.events])

    leader.watches._on_watch = note
    return cluster, leader, leader.watches, seen


def test_each_stream_gets_the_events_of_its_keys_old_and_new() -> None:
    cluster, leader, streams, seen = make_streams()
    asker = Asker(cluster)
    asker.ask(leader.member_id, Put(b"a", b"1"))
    streams.create(10, rpc_pb2.WatchCreateRequest(key=ALL_KEYS, range_end=ALL_KEYS, start_revision=1))
    streams.create(11, rpc_pb2.WatchCreateRequest(key=b"b"))
    asker.ask(leader.member_id, Put(b"a", b"2"))
    asker.ask(leader.member_id, Put(b"b", b"3"))
    assert sorted(seen) == [(10, 2), (10, 3), (10, 4), (11, 4)]


def test_a_closed_stream_gets_nothing_more() -> None:
    cluster, leader, streams, seen = make_streams()
    streams.create(10, rpc_pb2.WatchCreateRequest(key=b"a"))
    streams.close(10)
    streams.close(10)
    Asker(cluster).ask(leader.member_id, Put(b"a", b"1"))
    assert seen == []


def test_a_client_that_reads_nothing_gets_its_events_later() -> None:
    cluster, leader, streams, seen = make_streams()
    streams.create(10, rpc_pb2.WatchCreateRequest(key=b"a"))
    streams.block(10, 1.0)
    Asker(cluster).ask(leader.member_id, Put(b"a", b"1"))
    assert seen == []
    cluster.schedule.run_until(cluster.schedule.now + 2.0)
    assert seen == [(10, 2)]
