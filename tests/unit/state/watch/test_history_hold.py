"""A compaction waits for watchers that are behind, but not for long."""

import pytest

from etcdkit.state.mvcc.keyspace import NO_HOLD
from etcdkit.state.watch.history_hold import BLOCKED_SECONDS_MAX, WAIT_SECONDS_MAX
from etcdkit.state.watch.unsynced import always_has_room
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


@pytest.mark.parametrize(("seconds", "expected"), [(WAIT_SECONDS_MAX - 1, (1, 0)), (WAIT_SECONDS_MAX + 1, (0, 3))])
def test_a_wait_for_memory_holds_the_history_up_to_the_longer_limit(seconds, expected):
    harness, stream = leave_one_behind()
    harness.watches.block(stream)
    harness.watches.limit_memory(lambda *asked: False)
    assert outcome(harness, stream) == []

    harness.pass_time(seconds)
    harness.watches.limit_memory(always_has_room)
    harness.watches.resume(stream)

    assert outcome(harness, stream) == [expected]
    harness.pass_time(0)
    assert harness.store.watch_hold == 3
