"""A compaction waits for watchers that are behind, but not for long."""

import pytest

from etcdkit.state.mvcc.keyspace import NO_HOLD
from etcdkit.state.watch.backlog import BACKLOG_BYTES_MAX
from etcdkit.state.watch.history_hold import BLOCKED_SECONDS_MAX, WAIT_SECONDS_MAX
from etcdkit.state.watch.unsynced import always_has_room
from etcdkit.state.watch.watcher import SLOW_CLIENT_TICKS
from tests.unit.state.watch.fakes import Harness

LARGE = bytes(3 << 20)  # an outbox takes one such event, not two


def leave_one_behind() -> tuple[Harness, int]:
    """Two watchers of one stream are up to date. One gets revision 2, then revision 3 is compacted."""
    harness = Harness()
    stream = harness.open()
    harness.create(stream, b"a", b"b")
    harness.create(stream, b"a", b"c")
    harness.take()
    harness.hear(stream)
    harness.store.put(b"a", LARGE)
    harness.store.put(b"x")
    harness.compact(3)
    harness.take()
    assert len(harness.hear(stream)) == 1
    return harness, stream


def outcome(harness: Harness, stream: int) -> list[tuple[int, int]]:
    harness.watches.unblock(stream)
    harness.settle()
    return [(len(response.events), response.compact_revision) for response in harness.hear(stream)]


def test_a_watcher_whose_client_still_reads_the_first_response_is_not_canceled():
    harness, stream = leave_one_behind()
    harness.watches.block(stream)
    harness.pass_time(BLOCKED_SECONDS_MAX / 2)

    assert outcome(harness, stream) == [(1, 0)]
    harness.pass_time(0)
    assert harness.store.watch_hold == 3


def test_a_client_that_does_not_read_delays_the_removal_only_briefly():
    harness, stream = leave_one_behind()
    harness.watches.block(stream)
    harness.pass_time(BLOCKED_SECONDS_MAX)

    assert harness.store.watch_hold == 3
    assert outcome(harness, stream) == [(0, 3)]


def test_the_time_that_the_member_itself_needs_has_a_higher_limit():
    harness, _ = leave_one_behind()
    harness.pass_time(WAIT_SECONDS_MAX - 1)
    assert harness.store.watch_hold == -1
    harness.pass_time(1)
    assert harness.store.watch_hold == 3


@pytest.mark.parametrize(("is_full", "seconds"), [(True, BLOCKED_SECONDS_MAX), (False, WAIT_SECONDS_MAX - 10)])
def test_a_stream_that_the_member_encodes_has_the_higher_limit_until_its_socket_is_full(is_full, seconds):
    harness, stream = leave_one_behind()
    harness.watches.block(stream, lambda: is_full and harness.now > 10)
    harness.pass_time(10)
    harness.pass_time(seconds - 1)
    assert harness.store.watch_hold == -1
    harness.pass_time(1)
    assert harness.store.watch_hold == 3


def test_only_the_time_with_a_full_socket_makes_a_client_slow():
    harness, stream = leave_one_behind()
    for full_ticks in (0, SLOW_CLIENT_TICKS, SLOW_CLIENT_TICKS - 1):
        samples = [False] * 100 + [True] * full_ticks
        harness.watches.block(stream, samples.pop)
        for _ in range(len(samples)):
            harness.watches.tick(0.0)
        harness.watches.unblock(stream)
        assert harness.watches.has_slow_client(stream) == (full_ticks == SLOW_CLIENT_TICKS)


def test_later_compactions_do_not_prolong_the_wait():
    harness, stream = leave_one_behind()
    harness.watches.block(stream)
    for _ in range(2):
        harness.store.put(b"x")
        harness.compact(harness.store.current_revision)
        harness.pass_time(BLOCKED_SECONDS_MAX / 2)

    assert harness.store.watch_hold == 3


def test_a_new_watcher_gets_nothing_of_what_is_held_for_others():
    harness, _ = leave_one_behind()
    late = harness.open()
    harness.create(late, start_revision=2)
    harness.settle()

    assert harness.lines(late) == ["rev=3 w0 created", "rev=0 w0 canceled compact_revision=3"]


def test_nothing_waits_for_watchers_that_have_all_events_or_have_gone():
    harness, stream = leave_one_behind()
    harness.watches.close_stream(stream)
    assert harness.store.watch_hold == NO_HOLD

    harness.create(harness.open())
    harness.store.put(b"a")
    harness.compact(4)
    assert harness.store.watch_hold == 4


@pytest.mark.parametrize(
    ("seconds", "is_quota_near", "expected"),
    [(86_400, False, (1, 0)), (WAIT_SECONDS_MAX - 1, True, (1, 0)), (WAIT_SECONDS_MAX, True, (0, 3))],
)
def test_a_wait_for_memory_holds_the_history_unless_the_quota_is_near(seconds, is_quota_near, expected):
    harness, stream = leave_one_behind()
    harness.watches.block(stream)
    harness.watches.limit_memory(lambda *asked: False)
    assert outcome(harness, stream) == []

    harness.pass_time(seconds)
    harness.watches.tick(harness.now, is_quota_near)
    harness.watches.limit_memory(always_has_room)
    harness.watches.resume(stream)

    assert outcome(harness, stream) == [expected]
    harness.pass_time(0)
    assert harness.store.watch_hold == 3


@pytest.mark.parametrize("start_revision", [0, 2])
def test_a_slow_client_loses_its_hold_while_another_waits_for_memory(start_revision):
    harness = Harness()
    healthy, slow = harness.open(), harness.open()
    harness.watches.limit_memory(lambda *asked: False)
    harness.store.put(b"a")
    harness.create(healthy, start_revision=2)
    harness.create(slow, start_revision=start_revision)
    harness.watches.block(slow)
    for _ in range(SLOW_CLIENT_TICKS):
        harness.watches.tick(0.0)
    for value in (bytes(BACKLOG_BYTES_MAX), b""):
        harness.store.put(b"x", value)
    harness.compact(4)
    assert outcome(harness, slow) == outcome(harness, healthy) == [(0, 0)]

    harness.pass_time(WAIT_SECONDS_MAX)
    harness.watches.limit_memory(always_has_room)
    for stream in (slow, healthy):
        harness.watches.resume(stream)

    assert (outcome(harness, slow), outcome(harness, healthy)) == ([(0, 4)], [(1, 0)])
    harness.pass_time(0)
    assert harness.store.watch_hold == 4
