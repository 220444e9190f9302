"""`restore --at` after backups with a wrong clock: it chooses the right archive, or names the candidates."""

import os
import time
from datetime import UTC, datetime

import pytest

from etcdkit.admin.access import DEFAULT_LOG
from etcdkit.admin.archive.folder import archive_name
from etcdkit.admin.archive.history import NotArchived
from etcdkit.admin.point_in_time import PointInTime, choose_point
from tests.unit.admin.archive.archives import put, write_archive

HOUR = 3600


def choose_each_hour(folder, errors_hours, *, hours_ago, is_copy):
    """Save revision 2, 3, ... hourly, by a clock with these errors. Return the choice between each two, or None."""
    start, named_ms = int(time.time()) - hours_ago * HOUR, 0
    for hour, error in enumerate(errors_hours):
        clock = start + (hour + error) * HOUR
        named_ms = max(round(clock * 1000), named_ms + 1)
        history = [put(revision, b"%d" % revision, b"") for revision in range(2, hour + 3)]
        path = write_archive(folder / archive_name(named_ms, None, hour + 2), history)
        if not is_copy:
            os.utime(path, (clock, clock))
    chosen = []
    for hour in range(len(errors_hours) - 1):
        at = datetime.fromtimestamp(start + (hour + 0.5) * HOUR, UTC)
        try:
            chosen.append(choose_point(folder, PointInTime(at=at), DEFAULT_LOG)[1])
        except NotArchived as error:
            assert "Choose with --revision:\n  etcd-" in str(error)
            chosen.append(None)
    return chosen


@pytest.mark.parametrize("is_copy", [False, True])
@pytest.mark.parametrize("hours_ago", [10, 10_000])
@pytest.mark.parametrize(
    ("errors_hours", "expected"),
    [
        ([0, 0, 0, 0], [2, 3, 4]),
        ([0, 0, 720, 0, 0], [2, None, None, None]),
        ([0, 0, 1.7, 0, 0, 0], [2, None, None, None, 6]),
        ([0, 0, 0, -720, 0, 0], [2, None, None, None, 6]),
    ],
)
def test_a_time_near_misdated_archives_is_refused(errors_hours, expected, hours_ago, is_copy, tmp_path):
    assert choose_each_hour(tmp_path, errors_hours, hours_ago=hours_ago, is_copy=is_copy) == expected


def test_the_newest_archive_may_be_the_misdated_one(tmp_path):
    assert choose_each_hour(tmp_path, [0, 0, 720], hours_ago=10, is_copy=True) == [2, None]


def test_file_times_show_several_misdated_archives_after_their_time_has_come(tmp_path):
    assert choose_each_hour(tmp_path, [0, 720, 720, 0, 0], hours_ago=10_000, is_copy=False) == [None] * 4
