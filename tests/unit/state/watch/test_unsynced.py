"""Watches over large values: each step loads a bounded number of bytes."""

import random
import tracemalloc

import pytest

from etcdkit.pb.rpc_pb2 import WatchCreateRequest
from etcdkit.state.watch.unsynced import MOMENT_TICKS
from etcdkit.state.watch.watchable_store import WatchableStore
from tests.support.storage.store_on_disk import open_store
from tests.unit.state.watch.fakes import Harness

pytestmark = pytest.mark.medium

VALUE = bytes(600_000)
KEYS = [b"k%02d" % number for number in range(40)]


@pytest.mark.parametrize(("key", "events", "steps_max"), [(b"large", 40, 20), (b"other", 0, 7)])
def test_a_watch_loads_few_values_at_a_time(tmp_path, key, events, steps_max):
    with open_store(tmp_path) as store:
        for _ in range(40):
            store.put(b"large", VALUE)
    with open_store(tmp_path) as store:
        watches = WatchableStore(
            store,
            cluster_id=1,
            member_id=1,
            fragment_bytes_max=2 << 20,
            progress_interval_seconds=600.0,
            random=random.Random(1),
            get_term=lambda: 1,
            stopwatch=lambda: 0.0,
        )
        watches.create(watches.open_stream(), WatchCreateRequest(key=key, start_revision=2))
        tracemalloc.start()
        try:
            for _ in range(steps_max):
                watches.sync_step()
                watches.take_output()
            _, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()

        assert peak_bytes < 8 << 20
        assert (watches.has_work, watches.events_sent) == (False, events)


def test_watches_that_resume_at_different_revisions_catch_up_under_writes():
    harness, rng, value = Harness(), random.Random(1), bytes(50_000)
    for _ in range(500):
        harness.store.put(rng.choice(KEYS), value)
    for key in KEYS:
        harness.create(harness.open(), key, prev_kv=True, start_revision=rng.randrange(2, 500))

    for _ in range(30):
        for _ in range(10):
            harness.store.put(rng.choice(KEYS), value)
        harness.notify()
        harness.watches.sync_step()
        harness.take()

    assert harness.watches.unsynced_count == 0


def count_previous_values(harness):
    """Settle the watches; return how many previous values each step has loaded."""
    get_kv_at, counts = harness.store.get_kv_at, [0]

    def count(key, revision):
        counts[-1] += 1
        return get_kv_at(key, revision)

    harness.store.get_kv_at = count
    harness.notify()
    harness.take()
    while harness.watches.has_work:
        assert len(counts) < 200
        counts.append(0)
        harness.watches.sync_step()
        harness.take()
    harness.watches.check_invariants()
    return counts


@pytest.mark.parametrize("kind", ["up to date", "blocked", "late", "one large revision"])
def test_small_deletions_load_few_large_previous_values_at_a_time(kind):
    harness = Harness()
    harness.store.write(dict.fromkeys(KEYS, VALUE))
    stream = harness.open()
    if kind != "late":
        harness.create(stream, b"k", b"l", prev_kv=True)
    if kind == "blocked":
        harness.watches.block(stream)
        harness.watches.unblock(stream)
    if kind == "one large revision":
        harness.store.slice_kvs = 30
        harness.store.write({}, KEYS)
    for key in KEYS:
        harness.store.delete(key)
    if kind == "late":
        harness.create(stream, b"k", b"l", prev_kv=True, start_revision=3)

    counts = count_previous_values(harness)

    assert max(counts) <= 7 and sum(counts) <= len(KEYS) + 1
    _, *responses = harness.hear(stream)
    assert [event.kv.key for it in responses for event in it.events if event.prev_kv.value == VALUE] == KEYS
    assert [it.header.revision for it in responses] == [it.events[-1].kv.mod_revision for it in responses]


def test_a_resumed_watch_reads_few_previous_values_from_the_disk_at_a_time():
    harness = Harness()
    harness.store.is_cold = True
    harness.store.write(dict.fromkeys(KEYS, b"old"))
    for key in KEYS:
        harness.store.delete(key)
    stream = harness.open()
    harness.create(stream, b"k", b"l", prev_kv=True, start_revision=3)

    assert max(count_previous_values(harness)) == 8
    assert [event.prev_kv.key for it in harness.hear(stream) for event in it.events] == KEYS


def test_watchers_of_different_keys_share_a_limit_for_previous_values():
    harness = Harness()
    harness.store.write(dict.fromkeys(KEYS, VALUE))
    streams = {key: harness.open() for key in KEYS}
    for key, stream in streams.items():
        harness.create(stream, key, prev_kv=True)
    for key in KEYS:
        harness.store.delete(key)

    assert count_previous_values(harness) == [28, 12]
    for key, stream in streams.items():
        assert [event.prev_kv.key for it in harness.hear(stream) for event in it.events] == [key]


def test_a_previous_value_counts_once_for_all_ranges_that_have_it():
    harness = Harness()
    harness.store.put(b"a", VALUE)
    for key in KEYS:
        harness.create(harness.open(), b"a", key, prev_kv=True)
    harness.store.delete(b"a")
    harness.store.put(b"z")

    assert count_previous_values(harness) == [1]
    assert harness.watches.events_sent == len(KEYS)


def test_a_resumed_watch_takes_previous_values_from_the_history_that_it_has_read():
    harness = Harness()
    for _ in range(31):
        harness.store.put(b"a", bytes(100_000))
    harness.create(harness.open(), prev_kv=True, start_revision=3)

    assert sum(count_previous_values(harness)) == 1
    assert (harness.store.reads, harness.watches.events_sent) == (1, 30)


@pytest.mark.parametrize(
    ("idle_on", "read_ticks", "events"), [("another", 0, 150), ("the same", 0, 150), ("another", MOMENT_TICKS, 104)]
)
def test_the_step_of_a_slow_stream_depends_on_its_client_and_not_on_idle_watches(idle_on, read_ticks, events):
    harness = Harness()
    stream, another = harness.open(), harness.open()
    for number in range(1000):
        harness.create(another if idle_on == "another" else stream, b"idle%d" % number)
    harness.create(stream)
    harness.watches.block(stream)
    for _ in range(150):
        harness.store.put(b"a", bytes(10_000))
    harness.settle()
    for _ in range(read_ticks):
        harness.watches.tick(0.0)

    harness.watches.unblock(stream)
    harness.watches.sync_step()

    assert harness.watches.events_sent == events


@pytest.mark.parametrize("is_live", [True, False])
@pytest.mark.parametrize("fragment", [True, False])
def test_large_previous_values_of_one_revision_are_loaded_in_slices_and_held_once(is_live, fragment):
    harness = Harness()
    store, watches, stream = harness.store, harness.watches, harness.open()
    store.write(dict.fromkeys(KEYS, VALUE))
    store.is_cold = True  # counts the loads
    if is_live:
        harness.create(stream, b"k", b"l", prev_kv=True, fragment=fragment)
        watches.limit_memory(lambda stream_id, size_bytes, is_recent: is_recent or size_bytes < 1000)
    store.put(b"k-before")
    store.write({}, KEYS)
    store.put(b"k-after")
    if not is_live:
        harness.create(stream, b"k", b"l", prev_kv=True, fragment=fragment, start_revision=3)

    tracemalloc.start()
    try:
        for step in [harness.notify] + [watches.sync_step] * 2 * len(KEYS):
            store.disk_reads = 0
            step()
            assert store.disk_reads < 10
        assert 1 < tracemalloc.get_traced_memory()[1] / (len(KEYS) * len(VALUE)) < 1.4
    finally:
        tracemalloc.stop()

    harness.settle()
    heard = [(event.kv.key, event.prev_kv.value == VALUE) for told in harness.hear(stream) for event in told.events]
    assert heard == [(b"k-before", False), *[(key, True) for key in KEYS], (b"k-after", False)]
