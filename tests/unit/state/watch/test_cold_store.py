"""Previous values that are not in the page cache: no step waits long for them, and watchers keep up."""

import pytest

from tests.unit.state.watch.fakes import Harness

KEYS = [b"k%03d" % number for number in range(100)]
SLOW_READ_SECONDS = 0.05
STEP_READS_MAX = 6
# With so many watchers on a stream, changes of this size are delivered one by one.
OTHER_WATCHERS = 1100
NEW_VALUE = bytes(5000)


def update_each(store):
    for key in KEYS:
        store.put(key, NEW_VALUE)


def update_together(store):
    store.slice_kvs = len(KEYS)
    store.write(dict.fromkeys(KEYS, NEW_VALUE))


def update_in_a_large_revision(store):
    store.slice_kvs = len(KEYS) // 2
    store.write(dict.fromkeys(KEYS, NEW_VALUE))


def watch_all(harness, stream, **options):
    harness.create(stream, b"k", b"l", prev_kv=True, **options)


def watch_each(harness, stream, **options):
    for key in KEYS:
        harness.create(stream, key, prev_kv=True, **options)


def watch_all_beside_others(harness, stream, **options):
    watch_all(harness, stream, **options)
    for _ in range(OTHER_WATCHERS):
        harness.create(stream, b"other")


def make_cold_store(read_seconds=SLOW_READ_SECONDS):
    harness = Harness()
    for key in KEYS:
        harness.store.put(key, b"old " + key)
    harness.store.is_cold, harness.store.read_seconds = True, read_seconds
    return harness


def count_reads(harness, step):
    before = harness.store.disk_reads
    step()
    harness.take()
    return harness.store.disk_reads - before


@pytest.mark.parametrize("update", [update_each, update_together, update_in_a_large_revision])
@pytest.mark.parametrize("watch", [watch_all, watch_each, watch_all_beside_others])
@pytest.mark.parametrize("state", ["live", "blocked", "from the past"])
def test_on_a_slow_disk_a_step_waits_for_few_previous_values(state, watch, update):
    harness = make_cold_store()
    store, watches, stream = harness.store, harness.watches, harness.open()
    first_revision = store.current_revision + 1
    if state != "from the past":
        watch(harness, stream)
    if state == "blocked":
        watches.block(stream)
    update(store)
    reads = [count_reads(harness, harness.notify)]
    if state == "from the past":
        watch(harness, stream, start_revision=first_revision)
    watches.unblock(stream)
    while watches.has_work:
        assert len(reads) < len(KEYS)
        reads.append(count_reads(harness, watches.sync_step))

    assert max(reads) <= STEP_READS_MAX
    assert len(KEYS) <= sum(reads) <= len(KEYS) + 3 * STEP_READS_MAX  # those of an unfinished revision are read again
    watches.check_invariants()
    heard = [(event.kv.key, event.prev_kv.value) for told in harness.hear(stream) for event in told.events]
    assert (sorted(heard) if watch is watch_each else heard) == [(key, b"old " + key) for key in KEYS]


@pytest.mark.parametrize("watch", [watch_all, watch_each])
def test_on_a_fast_disk_a_live_watcher_gets_each_batch_at_once(watch):
    harness = make_cold_store(read_seconds=0.001)
    watch(harness, harness.open())
    for _ in range(5):
        update_each(harness.store)
        assert count_reads(harness, harness.notify) == len(KEYS)
        assert not harness.watches.has_work


def test_a_watcher_catches_up_with_steady_writes_when_the_disk_is_fast_again():
    harness = make_cold_store()
    stream = harness.open()
    watch_all(harness, stream)
    update_each(harness.store)
    count_reads(harness, harness.notify)
    assert not harness.watches.is_synced(stream)

    harness.store.read_seconds = 0.001
    for _ in range(15):
        update_each(harness.store)
        count_reads(harness, harness.notify)
        count_reads(harness, harness.watches.sync_step)
    assert harness.watches.is_synced(stream)
    assert harness.watches.events_sent == 16 * len(KEYS)


def test_a_warm_store_delivers_at_once_also_after_cold_reads():
    harness = make_cold_store()
    stream = harness.open()
    watch_all(harness, stream)
    update_each(harness.store)
    harness.settle()
    harness.hear(stream)

    harness.store.is_cold = False
    update_each(harness.store)
    count_reads(harness, harness.notify)
    assert not harness.watches.has_work
    assert sum(len(told.events) for told in harness.hear(stream)) == len(KEYS)


def test_a_watcher_without_previous_values_does_not_wait_for_the_disk():
    harness = make_cold_store()
    cold, plain = harness.open(), harness.open()
    watch_all(harness, cold)
    harness.create(plain, b"k", b"l")
    update_each(harness.store)
    count_reads(harness, harness.notify)
    assert sum(len(told.events) for told in harness.hear(plain)) == len(KEYS)
