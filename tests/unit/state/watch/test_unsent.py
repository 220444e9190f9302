"""One large deletion for many watchers of a stream: few responses are built twice, and few are kept."""

import tracemalloc

import pytest

from etcdkit.state.watch.delivery import JOINED_BYTES_MAX, OUTBOX_BYTES_HIGH
from etcdkit.state.watch.unsynced import always_has_room
from etcdkit.state.watch.watcher import SLOW_CLIENT_TICKS
from tests.unit.state.watch.fakes import Harness

pytestmark = pytest.mark.medium

WATCHES, KEYS, VALUE = 200, 10, bytes(20_000)


def keys_of(watch):
    return [b"%03d/%d" % (watch, number) for number in range(KEYS)]


def delete_all(stream_count=1):
    harness = Harness()
    keys = [key for watch in range(WATCHES) for key in keys_of(watch)]
    harness.store.write(dict.fromkeys(keys, VALUE))
    harness.store.is_cold = True  # counts the loads
    streams = [harness.open() for _ in range(stream_count)]
    for watch in range(WATCHES):
        stream = streams[watch * stream_count // WATCHES]
        harness.create(stream, b"%03d/" % watch, b"%03d0" % watch, prev_kv=True, watch_id=watch + 1)
    harness.store.write({}, keys)
    harness.notify()
    return harness, streams


def send_outboxes(harness, count):
    for _ in range(count):
        before = harness.watches.events_sent
        while harness.watches.events_sent == before:
            assert harness.watches.has_work
            harness.watches.sync_step()
        harness.take()


def check_all_arrive(harness, streams, watches=range(WATCHES)):
    harness.settle()
    heard = [
        (response.watch_id - 1, [event.kv.key for event in response.events if event.prev_kv.value == VALUE])
        for stream in streams
        for response in harness.hear(stream)
        if response.events
    ]
    assert sorted(heard) == [(watch, keys_of(watch)) for watch in watches]


@pytest.mark.slow
@pytest.mark.parametrize("stream_count", [1, 2, 10, WATCHES])
def test_most_previous_values_are_loaded_once(stream_count):
    harness, streams = delete_all(stream_count)
    check_all_arrive(harness, streams)
    assert harness.store.disk_reads < 1.8 * WATCHES * KEYS


def test_a_watch_that_is_canceled_does_not_get_its_kept_response():
    harness, (stream,) = delete_all()
    send_outboxes(harness, 2)
    harness.watches.cancel(stream, 51)
    check_all_arrive(harness, [stream], [watch for watch in range(WATCHES) if watch != 50])


@pytest.fixture
def traced():
    tracemalloc.start()
    yield lambda: tracemalloc.get_traced_memory()[0]
    tracemalloc.stop()


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["stall", "no memory", "close", "restore"])
def test_kept_responses_are_dropped(traced, cause):
    harness, (stream,) = delete_all()
    watches, before = harness.watches, traced()
    send_outboxes(harness, 2)
    watches.block(stream)
    for _ in range(SLOW_CLIENT_TICKS - 1):
        watches.tick(0.0)
    assert JOINED_BYTES_MAX / 2 < traced() - before < JOINED_BYTES_MAX + OUTBOX_BYTES_HIGH

    if cause != "stall":
        watches.unblock(stream)
    if cause == "no memory":
        watches.limit_memory(lambda *asked: False)
        harness.settle()
    elif cause == "close":
        watches.close_stream(stream)
    elif cause == "restore":
        watches.restore()
    watches.tick(0.0)
    assert traced() - before < OUTBOX_BYTES_HIGH

    if cause != "close":
        watches.limit_memory(always_has_room)
        watches.unblock(stream)
        watches.resume(stream)
        check_all_arrive(harness, [stream])


def test_stalled_streams_and_a_running_pass_share_one_limit(traced):
    harness, streams = delete_all(4)
    before = traced()
    harness.take()
    outboxes = []
    while harness.watches.has_work:
        harness.watches.sync_step()
        for stream in [stream for stream, _ in harness.watches.take_output()]:
            outboxes.append(stream)
            if outboxes.count(stream) == 2:
                harness.watches.block(stream)
        assert traced() - before < JOINED_BYTES_MAX + 2 * OUTBOX_BYTES_HIGH
    assert sorted(outboxes) == sorted(2 * streams)
