"""When the requests of a load start."""

from etcdkit.cli.etcdctl.schedule import Count, Pace


def test_a_count_ends() -> None:
    count = Count(2)
    assert [count.next_start(now) for now in (1.0, 2.0, 3.0)] == [1.0, 2.0, None]


def test_a_pace_is_steady_and_ends() -> None:
    pace = Pace(per_second=4, seconds=1, late_max=2)
    assert [pace.next_start(10.0) for _ in range(5)] == [10.0, 10.25, 10.5, 10.75, None]


def test_a_few_missed_starts_are_made_up_for() -> None:
    pace = Pace(per_second=4, seconds=9, late_max=2)
    pace.next_start(10.0)
    assert [pace.next_start(13.0) for _ in range(4)] == [12.5, 12.75, 13.0, 13.25]
