"""Times outlive a crash, until an archive has them."""

from pathlib import Path

from etcdkit.admin.backup.times import Times
from etcdkit.storage.bolt.reader import Item


def numbers(items: list[Item]) -> list[tuple[int, int]]:
    return [(int.from_bytes(time_ms, "big"), int.from_bytes(revision, "big")) for time_ms, revision in items]


def test_a_time_counts_when_its_revision_has_come(tmp_path: Path) -> None:
    times = Times(tmp_path / "journal")
    times.add(1000, 5, 0)
    times.add(2000, 7, 0)
    assert numbers(times.items(6)) == [(1000, 5)]

    times.forget_until(6)

    assert numbers(times.items(9)) == [(2000, 7)]


def test_the_next_run_has_the_times_of_the_last_one(tmp_path: Path) -> None:
    path = tmp_path / "journal"
    times = Times(path)
    for number in (1, 2, 3):
        times.add(number, number, 0xABC)
    times.forget_until(1)
    path.write_text(path.read_text() + "4 4")  # a crash in the middle of a line

    again = Times(path)

    assert numbers(again.items(9)) == [(2, 2), (3, 3)]
    again.add(5, 5, 0)
    again.forget_after(1)
    assert Times(path).items(9) == []
