"""The time of leases: it goes on as long as the member does."""

from etcdkit.state.lease.clock import STEP_SECONDS_MAX, LeaseClock


def test_time_for_which_the_member_stood_still_does_not_count() -> None:
    moments = iter([100.0, 100.1, 100.2, 107.2, 107.3])
    clock = LeaseClock(lambda: next(moments))

    told = [round(clock() - 100.0, 3) for _ in range(4)]

    assert told == [0.1, 0.2, 0.2 + STEP_SECONDS_MAX, 0.3 + STEP_SECONDS_MAX]


def test_one_long_entry_counts_as_one_step_and_the_next_one_counts_again() -> None:
    times = iter([step * 0.125 for step in range(9)])
    indexes = iter([5, 5, 5, 5, 6, 0, 0, 0])
    clock = LeaseClock(times.__next__, indexes.__next__)

    assert [clock() for _ in range(8)] == [0.125, 0.25, 0.25, 0.25, 0.375, 0.5, 0.625, 0.75]
