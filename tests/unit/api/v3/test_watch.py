"""Watch calls over a real store: requests, back-pressure, and how calls end. Then the same over a real connection."""

import asyncio
import gc
import weakref
from pathlib import Path

import pytest

from etcdkit.api.v3.watch import MALFORMED_TEXT, WatchApi
from etcdkit.api.v3.watch_grants import PARTS_MAX
from etcdkit.base.errors import EtcdError, NoLeader, RequestTooManyRequests
from etcdkit.pb import rpc_pb2
from etcdkit.state.watch.unsynced import MOMENT_TICKS
from etcdkit.state.watch.watcher import SLOW_CLIENT_TICKS
from etcdkit.transport.flow.budget import MINIMUM_BYTES
from etcdkit.transport.grpc import GrpcServer, StreamMethod
from etcdkit.transport.grpc.channel import Channel
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport.by_hand import MIB, fill, in_use
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.api.v3.watch_server import NoSecrets, Response, Server, cancel, create, fill_all, hear

PROGRESS = rpc_pb2.WatchRequest(progress_request=rpc_pb2.WatchProgressRequest()).SerializeToString()


def test_create_event_progress_cancel(server: Server) -> None:
    server.put(b"a", b"1")
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"a", start_revision=2, prev_kv=True))
    server.turns.run()
    server.put(b"a", b"2")
    handler.on_message(PROGRESS)
    handler.on_message(cancel(0))

    created, past, live, progress, canceled = hear(call)
    header = rpc_pb2.ResponseHeader(cluster_id=1, member_id=2, revision=2, raft_term=3)
    assert created == Response(header=header, created=True)
    assert [(e.kv.value, e.HasField("prev_kv")) for e in past.events] == [(b"1", False)]
    assert [(e.kv.value, e.prev_kv.value) for e in live.events] == [(b"2", b"1")]
    header.revision = 3
    assert progress == Response(header=header, watch_id=-1)
    assert canceled == Response(header=header, canceled=True)


def test_history_of_a_real_store_with_deletions_and_compaction(server: Server) -> None:
    for number in range(300):
        server.put(b"k%d" % (number % 7), b"%d" % number)
        if number % 5 == 0:
            server.store.apply_delete_range(rpc_pb2.DeleteRangeRequest(key=b"k%d" % (number % 3)))
    server.store.compact(100)
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"k", range_end=b"l", start_revision=99))
    handler.on_message(create(key=b"k", range_end=b"l", start_revision=100))
    server.turns.run()

    responses = hear(call)
    assert [r.compact_revision for r in responses if r.watch_id == 0 and r.canceled] == [100]
    revisions = [e.kv.mod_revision for r in responses if r.watch_id == 1 for e in r.events]
    assert revisions == list(range(100, server.store.current_revision + 1))


def test_permission_is_asked_with_the_range_as_it_was_sent(server: Server) -> None:
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"secret"))
    handler.on_message(create(key=b"a", range_end=b"\0"))
    handler.on_message(create(key=b"a", range_end=b"b"))

    responses = hear(call)
    assert [(r.watch_id, r.created, r.canceled) for r in responses] == [
        (-1, True, True),
        (-1, True, True),
        (0, True, False),
    ]
    assert responses[0].cancel_reason == "rpc error: code = PermissionDenied desc = etcdserver: permission denied"


def test_garbage_ends_the_call_and_frees_its_watchers(server: Server) -> None:
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"a"))
    handler.on_message(b"\xff\xff")
    assert call.status == (13, MALFORMED_TEXT)
    assert server.watches.is_idle and server.watches.stream_count == 0
    handler.on_message(create(key=b"a"))
    server.put(b"a")
    handler.on_close(8)
    assert len(hear(call)) == 1


def test_unknown_kind_of_request_is_passed_over(server: Server) -> None:
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(b"")
    handler.on_message(create(key=b"a"))
    assert len(hear(call)) == 1


def test_client_that_asks_no_more_still_listens(server: Server) -> None:
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"a"))
    handler.on_end()
    server.put(b"a")
    assert [len(response.events) for response in hear(call)] == [0, 1]
    assert call.status is None


@pytest.mark.parametrize("requests", [[], [create(key=b"a"), cancel(0)], [create(key=b"secret")], [PROGRESS]], ids=len)
def test_a_call_without_watchers_ends_with_its_requests(server, requests):
    call = FakeCall()
    handler = server.open(call)
    for request in requests:
        handler.on_message(request)
    assert call.status is None
    handler.on_end()
    assert (call.status, len(hear(call)), server.watches.stream_count) == ((0, ""), len(requests), 0)


def test_a_call_without_requests_ends_when_a_compaction_ends_its_last_watcher(server):
    for _ in range(3):
        server.put(b"a")
    server.store.apply_compaction(rpc_pb2.CompactionRequest(revision=4))
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"a", start_revision=2))
    handler.on_end()
    assert call.status is None
    server.turns.run()
    assert (call.status, hear(call)[-1].compact_revision) == ((0, ""), 4)


def test_a_call_without_requests_waits_for_its_progress_response(server):
    call = FakeCall(room=2)
    handler = server.open(call)
    for request in (create(key=b"a"), cancel(0), PROGRESS):
        handler.on_message(request)
    handler.on_end()
    assert (call.status, len(hear(call))) == (None, 2)
    handler.on_drain()
    server.turns.run()
    assert (call.status, [response.watch_id for response in hear(call)]) == ((0, ""), [-1])


def test_a_call_without_requests_waits_for_its_delayed_watch(server):
    class Limited(NoSecrets):
        def check_watch(self, call, key, range_end):
            server.api._permission = NoSecrets()
            raise RequestTooManyRequests

    server.api._permission = Limited()
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"secret"))
    handler.on_end()
    assert call.status is None
    server.turns.wait()
    assert (call.status, [response.canceled for response in hear(call)]) == ((0, ""), [True])


def test_slow_reader_is_neither_written_to_nor_read_from(server: Server) -> None:
    slow, quick = FakeCall(room=2), FakeCall()
    for call in (slow, quick):
        server.open(call).on_message(create(key=b"a"))
    handler = next(iter(server.api._calls.values()))
    for number in range(20):
        server.put(b"a", b"%d" % number)
        server.turns.run()
    assert len(slow.written) == 2 and not slow.is_reading
    assert len(hear(quick)) == 21
    slow.room = 1 << 30
    handler.on_drain()
    server.turns.run()
    assert slow.is_reading
    values = [event.kv.value for response in hear(slow) for event in response.events]
    assert values == [b"%d" % number for number in range(20)]


@pytest.mark.parametrize("reads_again", [True, False])
def test_the_backlog_of_a_slow_reader_is_charged_and_makes_no_stream_wait(server, reads_again):
    call = FakeCall(room=1)
    handler = server.open(call)
    handler.on_message(create(key=b"a"))
    sizes = [*[100_000] * 20, 1_500_000, 50_000]
    for size in sizes:
        server.put(b"a", bytes(size))
        assert not server.budget.streams.is_tight
    assert server.budget.streams.used_bytes >= sizes[-1]

    if reads_again:
        call.room = 1 << 30
        handler.on_drain()
        server.turns.run()
        assert [len(event.kv.value) for response in hear(call) for event in response.events] == sizes
    else:
        handler.on_close(8)

    assert not in_use(server.budget)


def replay(server):
    handler = server.open(FakeCall(room=2))
    handler.on_message(create(key=b"a", start_revision=1))
    assert hear(handler.call)[0].created
    server.turns.run()
    return handler


def test_replays_that_read_at_once_pass_slow_ones(server):
    for _ in range(3):
        server.put(b"a", bytes(MIB))
    release = fill(server.budget, "streams")
    slow = [replay(server) for _ in range(20)]
    for _ in slow:
        server.turns.wait()

    healthy = [replay(server) for _ in range(2 * PARTS_MAX)]
    for revision in (2, 3, 4):
        for handler in healthy:
            assert [response.header.revision for response in hear(handler.call)] == [revision]
            handler.on_drain()
            server.turns.run()
    assert sum(handler.is_full for handler in slow) == 1

    release()
    server.turns.run()
    assert all(handler.is_full for handler in slow) and not in_use(server.budget)


def test_replays_pass_a_huge_unread_event_one_part_at_a_time(server):
    server.put(b"a", bytes(MIB))
    server.budget.open_accounts("slow:1").streams.add(3 * server.budget.total_bytes)
    first = replay(server)
    server.turns.wait()
    second = replay(server)
    assert len(hear(first.call)) == 1 and second.is_paused

    first.on_drain()
    server.turns.run()

    assert len(hear(second.call)) == 1


def test_slow_replays_get_few_parts_in_the_fast_lane_and_only_once(server):
    for _ in range(2):
        server.put(b"a", bytes(MIB))
    fill(server.budget, "streams")
    slow = []
    for _ in range(PARTS_MAX):
        slow.append(replay(server))
        server.turns.wait()
    assert [handler.is_full for handler in slow] == [True] * (PARTS_MAX - 1) + [False]

    slow[0].on_close(8)
    server.turns.run()
    assert slow[-1].is_full

    for _ in range(SLOW_CLIENT_TICKS):
        server.tick(0.0)
    slow[-1].on_drain()
    server.turns.run()
    assert slow[-1].is_paused


def test_with_a_full_budget_only_streams_that_are_behind_wait_and_they_miss_nothing(server: Server) -> None:
    server.put(b"a", b"0".ljust(MINIMUM_BYTES))
    release = fill_all(server.budget)
    synced, behind = FakeCall(), [FakeCall() for _ in range(10)]
    for call in [synced, *behind]:
        server.open(call).on_message(create(key=b"a", start_revision=0 if call is synced else 1))
        assert hear(call)[0].created
    for number in range(1, 5):
        server.put(b"a", b"%d" % number)
        server.turns.run()
    assert len(hear(synced)) == 4 and not any(call.written for call in behind)

    release()
    server.turns.run()

    for call in behind:
        assert [int(event.kv.value) for response in hear(call) for event in response.events] == list(range(5))
    assert not in_use(server.budget)


@pytest.mark.parametrize(("size", "waits"), [(0, False), (1000, False), (32_000, False), (33_000, True), (MIB, True)])
def test_with_a_full_budget_a_few_older_events_need_no_grant(server, size, waits):
    server.put(b"other", bytes(MIB))
    server.put(b"a", bytes(size))
    release, call = fill_all(server.budget), FakeCall()
    server.open(call).on_message(create(key=b"a", start_revision=1))
    server.turns.run()
    assert len(call.written) == (1 if waits else 2)

    release()
    server.turns.run()

    assert [len(event.kv.value) for response in hear(call) for event in response.events] == [size]
    assert not in_use(server.budget)


@pytest.mark.parametrize(("read_ticks", "waits"), [(MOMENT_TICKS - 1, False), (MOMENT_TICKS, True)])
def test_with_a_full_budget_a_stream_that_drains_at_once_needs_no_grant(server, read_ticks, waits):
    release, call = fill_all(server.budget), FakeCall(room=1)
    handler = server.open(call)
    handler.on_message(create(key=b"a"))
    server.put(b"a", bytes(MIB))
    for _ in range(read_ticks):
        server.tick(0.0)
    handler.on_drain()
    server.turns.run()
    assert len(call.written) == (1 if waits else 2)

    release()
    server.turns.run()
    assert len(call.written) == 2 and not in_use(server.budget)


def test_a_watch_that_waits_for_memory_does_not_delay_new_events_of_its_stream(server):
    server.put(b"old", bytes(MIB))
    release, call = fill_all(server.budget), FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"new"))
    handler.on_message(create(key=b"old", start_revision=1))
    server.turns.run()
    server.put(b"new")
    handler.on_message(PROGRESS)
    assert [response.watch_id for response in hear(call) if not response.created] == [0]

    release()
    server.turns.run()
    assert [response.watch_id for response in hear(call)] == [1, -1]


def test_a_call_that_was_reset_while_it_waited_gets_no_events(server):
    server.put(b"a", bytes(MINIMUM_BYTES))
    release, call = fill_all(server.budget), FakeCall()
    server.open(call).on_message(create(key=b"a", start_revision=1))
    server.turns.run()
    assert hear(call)[0].created

    call.closed = True
    release()
    server.turns.run()

    assert not call.written and not in_use(server.budget)


def test_a_paused_call_can_cancel_a_watch_and_leaves_nothing_when_it_ends(server: Server) -> None:
    server.put(b"a", bytes(MINIMUM_BYTES))
    fill_all(server.budget)
    call = FakeCall()
    handler = server.open(call)
    handler.on_message(create(key=b"a", start_revision=1))
    server.turns.run()
    assert handler.is_paused and call.is_reading
    handler.on_message(cancel(0))
    assert hear(call)[-1].canceled

    handler.on_close(8)
    gone = weakref.ref(call)
    del call, handler
    gc.collect()

    assert gone() is None and server.budget.streams.waiting_count == 0


def test_progress_notifications_come_by_tick(server: Server) -> None:
    call = FakeCall()
    server.open(call).on_message(create(key=b"a", progress_notify=True))
    server.tick(0.0)
    server.tick(5.0)
    assert len(hear(call)) == 1
    server.tick(11.0)
    assert [(r.watch_id, r.header.revision) for r in hear(call)] == [(0, 1)]


def test_calls_that_require_a_leader(server: Server) -> None:
    loyal, other = FakeCall(metadata={b"hasleader": b"true"}), FakeCall()
    for call in (loyal, other):
        server.open(call).on_message(create(key=b"a"))
    server.leader = False
    server.api.cut_leaderless()
    assert loyal.status == (14, "etcdserver: no leader") and other.status is None
    with pytest.raises(NoLeader):
        server.open(FakeCall(metadata={b"hasleader": b"true"}))


def test_over_a_real_connection(tmp_path: Path) -> None:
    """Hundreds of watchers, a reader that waits, and a close: nothing lost, nothing left."""
    asyncio.run(asyncio.wait_for(watch_over_tcp(tmp_path), PATIENCE_SECONDS))


async def watch_over_tcp(directory: Path) -> None:
    server = Server(directory)
    loop = asyncio.get_running_loop()
    server.api = WatchApi(server.watches, server.budget, loop=loop, has_leader=lambda: True)
    grpc = GrpcServer({b"/etcdserverpb.Watch/Watch": StreamMethod(server.api.open)}, loop=loop)
    tcp = await loop.create_server(grpc.connection, "127.0.0.1", 0)
    channel = Channel(f"127.0.0.1:{tcp.sockets[0].getsockname()[1]}")
    try:
        await watch_as_client(server, channel)
    finally:
        channel.close()
        tcp.close()
        await tcp.wait_closed()
        grpc.close_gracefully()
        server.backend.close()


async def watch_as_client(server: Server, channel: Channel) -> None:
    stream = await channel.stream(b"/etcdserverpb.Watch/Watch")
    for _ in range(300):
        await stream.write(create(key=b"a", range_end=b"b"))
    for _ in range(300):
        assert Response.FromString(await read(stream)).created
    for number in range(50):  # 50 x 300 x 2 KiB: far more than the windows hold, and nobody reads
        server.put(b"a%d" % number, b"x" * 2000)
        await asyncio.sleep(0)
    heard: dict[int, list[int]] = {}
    while sum(map(len, heard.values())) < 50 * 300:
        response = Response.FromString(await read(stream))
        heard.setdefault(response.watch_id, []).extend(event.kv.mod_revision for event in response.events)
    assert heard == {watch_id: list(range(2, 52)) for watch_id in range(300)}
    stream.cancel()
    while server.watches.stream_count:
        await asyncio.sleep(0.001)
    server.watches.check_invariants()


async def read(stream: object) -> bytes:
    message: bytes | None = await stream.read()  # type: ignore[attr-defined]
    if message is None:
        raise EtcdError("the stream ended")
    return message
