"""Responses for large revisions beside unread ones. The member has 44 MiB, of which 8 stay for other calls."""

import asyncio
import tracemalloc

import pytest

from etcdkit.api.v3.watch_grants import GRANTED_STEPS_MAX
from etcdkit.pb import rpc_pb2
from etcdkit.state.mvcc.answer import SLICE_KVS
from etcdkit.state.watch.unsynced import MOMENT_TICKS
from etcdkit.state.watch.watcher import SLOW_CLIENT_TICKS
from tests.support.transport.by_hand import MIB, in_use
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.api.v3.large_revisions import count_events, delete_keys, make_gateway_call, put_keys
from tests.unit.api.v3.watch_server import create, fill_all, hear

pytestmark = pytest.mark.slow

# A revision is large by its previous values, or by the number of its changes.
both_kinds = pytest.mark.parametrize("count", [16, SLICE_KVS + 1])


def watch(server, *, room=100, range_end=b"b"):
    handler = server.open(FakeCall(room=room))
    handler.on_message(create(key=b"a", range_end=range_end, prev_kv=True))
    assert hear(handler.call)[0].created
    return handler


def leave_unread(server, mib):
    return server.budget.open_accounts("slow:1").streams.take(mib * MIB)


def drain_after(server, handler, ticks):
    for _ in range(ticks):
        server.tick(0.0)
    handler.call.room = 100
    handler.on_drain()
    server.turns.run()


@both_kinds
@pytest.mark.parametrize(
    ("mib", "unread_mib", "waits"),
    [(3, 100, False), (6, 28, False), (16, 19, False), (16, 21, True), (6, 100, True), (48, 0, False)],
)
def test_a_live_watch_waits_only_if_its_response_does_not_fit(server, count, mib, unread_mib, waits):
    put_keys(server, count, mib)
    handler = watch(server)
    unread = leave_unread(server, unread_mib)

    delete_keys(server)
    assert (handler.is_paused, len(handler.call.written)) == (waits, 0 if waits else 1)

    unread.release()
    server.turns.run()
    assert count_events(handler) == [count] and not in_use(server.budget)


@both_kinds
@pytest.mark.parametrize(
    ("mib", "ticks", "waits"),
    [
        (0, MOMENT_TICKS, False),
        (6, MOMENT_TICKS - 1, False),
        (6, SLOW_CLIENT_TICKS, True),
        (16, 0, True),
        (16, MOMENT_TICKS, True),
    ],
)
def test_a_watch_that_is_behind_waits_if_it_is_slow_or_memory_is_short(server, count, mib, ticks, waits):
    put_keys(server, count, mib)
    handler = watch(server, room=1)
    delete_keys(server)
    unread = leave_unread(server, 28)

    drain_after(server, handler, ticks)
    assert handler.is_paused == waits

    unread.release()
    server.turns.run()
    assert count_events(handler) == [count] and not in_use(server.budget)


@both_kinds
@pytest.mark.parametrize(("mib", "waits"), [(6, False), (8, True)])
def test_only_a_gateway_watch_needs_room_for_json(server, count, mib, waits):
    put_keys(server, count, mib)
    grpc, gateway = watch(server), watch(server)
    gateway.call.connection = asyncio.run(make_gateway_call())
    unread = leave_unread(server, 20)

    delete_keys(server)
    assert count_events(grpc) == [count] and gateway.is_paused == waits

    unread.release()
    server.turns.run()
    assert count_events(gateway) == [count] and not in_use(server.budget)


@both_kinds
def test_a_watch_that_was_slow_earlier_needs_no_grant(server, count):
    put_keys(server, count, 6)
    handler = watch(server, room=1)
    drain_after(server, handler, 10 * MOMENT_TICKS)
    leave_unread(server, 28)

    delete_keys(server)

    assert count_events(handler) == [count]


@both_kinds
def test_live_watches_that_need_another_pass_need_no_grant(server, count):
    put_keys(server, count, 17)
    handlers = [watch(server, range_end=end) for end in (b"b", b"c", b"d")]
    leave_unread(server, 18)

    delete_keys(server)

    assert [count_events(handler) for handler in handlers] == [[count]] * 3


@both_kinds
def test_a_response_that_does_not_fit_is_never_in_memory(server, count):
    put_keys(server, count, 24)
    handler = watch(server)
    leave_unread(server, 40)

    tracemalloc.start()
    try:
        delete_keys(server)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert handler.is_paused and peak_bytes < 12 * MIB


def test_huge_responses_get_their_grants_one_after_the_other(server):
    count = GRANTED_STEPS_MAX + 2  # one step for each
    put_keys(server, count, count // 2)
    handlers = [watch(server, range_end=end) for end in (b"b", b"c")]
    unread = leave_unread(server, 28)
    delete_keys(server)

    unread.release()
    for _ in range(10 * count):
        server.turns.callbacks.pop(0)()
        if any(handler.call.written for handler in handlers):
            break
        assert sorted(handler.is_paused for handler in handlers) == [False, True]
        assert server.budget.streams.waited_total == 2

    server.turns.run()
    assert [count_events(handler) for handler in handlers] == [[count]] * 2 and not in_use(server.budget)


@pytest.mark.parametrize(("mib", "waits"), [(0, False), (8, True)])
def test_after_a_moment_only_large_previous_values_wait(server, mib, waits):
    put_keys(server, 8, mib)
    handler = watch(server, room=1)
    delete_keys(server)
    unread = leave_unread(server, 20)

    drain_after(server, handler, MOMENT_TICKS)
    assert handler.is_paused == waits

    unread.release()
    server.turns.run()
    assert count_events(handler) == [8]


def test_a_large_revision_asks_for_room_when_its_job_begins(server):
    put_keys(server, SLICE_KVS + 1, 0)
    handler = watch(server, room=1)
    delete_keys(server)
    for _ in range(MOMENT_TICKS):
        server.tick(0.0)
    handler.on_drain()
    server.watches.sync_step()  # queues the job

    release = fill_all(server.budget)
    server.turns.run()
    assert handler.is_paused

    release()
    server.turns.run()
    assert count_events(handler) == [SLICE_KVS + 1]


def test_a_stream_may_close_before_its_job_begins(server):
    put_keys(server, SLICE_KVS + 1, 0)
    handler, other = watch(server, room=1), watch(server, room=1)
    delete_keys(server)
    for _ in range(MOMENT_TICKS):
        server.tick(0.0)
    handler.on_drain()
    other.on_drain()
    server.watches.sync_step()  # queues the job

    server.api.closed(other)
    server.turns.run()

    assert count_events(handler) == [SLICE_KVS + 1]


def test_a_new_large_revision_is_not_built_beside_an_unfinished_response(server):
    put_keys(server, 16, 16)
    for number in range(SLICE_KVS + 1):
        server.put(b"c%d" % number, bytes(8000))
    first, second = watch(server), server.open(FakeCall())
    second.on_message(create(key=b"c", range_end=b"d", prev_kv=True))
    assert hear(second.call)[0].created
    server.store.apply_delete_range(rpc_pb2.DeleteRangeRequest(key=b"a", range_end=b"b"))
    server.put(b"other")
    for _ in range(8):
        server.watches.sync_step()

    server.store.apply_delete_range(rpc_pb2.DeleteRangeRequest(key=b"c", range_end=b"d"))
    server.put(b"other")
    assert not first.call.written
    while not first.call.written:
        server.turns.callbacks.pop(0)()
    assert count_events(second) == []

    server.turns.run()
    assert (count_events(first), count_events(second)) == ([16], [SLICE_KVS + 1])
