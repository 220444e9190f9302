"""Which archives are removed."""

from pathlib import Path

import pytest

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import History
from etcdkit.admin.backup.retention import Retention
from etcdkit.admin.backup.saver import BackupSettings
from tests.unit.admin.archive.archives import auth_bucket, write_archive


def archives(*bases, first_second=0):
    """One a second; None is a full one."""
    return [Archive(at * 1000, base, at + 1, Path(str(at))) for at, base in enumerate(bases, first_second)]


OLD = archives(None, 1, 2, None, 4, None, 6)


def test_incremental_archives_go_with_the_full_one_before_them() -> None:
    def outdated(keep):
        return Retention(keep, 3600).list_outdated([History(1, OLD)], 7)

    assert outdated(2) == OLD[:3]
    assert outdated(1) == OLD[:5]
    assert outdated(3) == outdated(0) == []


@pytest.mark.parametrize(("now", "count"), [(14, 0), (202, 0), (202.5, 3), (204.5, 5), (10**9, 5)])
def test_an_ended_history_goes_by_age_and_keeps_its_last_archives(now, count) -> None:
    new = archives(None, None, None, None, first_second=10)
    assert Retention(2, 100).list_outdated([History(1, OLD), History(2, new)], now) == OLD[:count] + new[:2]


def test_age_alone_removes_nothing() -> None:
    histories = [History(1, OLD), History(2, archives(None, first_second=10))]
    assert Retention(4, 1).list_outdated(histories, 10**9) == []


@pytest.mark.parametrize(
    ("settings", "seconds"),
    [
        ({}, 24 * 3600),
        ({"full_every": 6}, 6),
        ({"every": 2}, 2),
        ({"incremental": True, "every": 1}, 24 * 3600),
        ({"incremental": True, "every": 48 * 3600}, 48 * 3600),
    ],
)
def test_the_period_is_that_of_full_archives(settings, seconds) -> None:
    assert BackupSettings(keep=3, **settings).retention == Retention(3, seconds)


def with_auth(folder, auth_revisions, *, bases=None):
    """A full archive of each auth revision, and an incremental one after it; one archive a second."""
    found = []
    for at, auth_revision in enumerate(auth_revisions):
        path = write_archive(folder / str(at), [], auth_bucket(auth_revision))
        base = (bases or {}).get(at, 10 * at)
        found += [Archive(2000 * at, None, 10 * at + 5, path), Archive(2000 * at + 1000, base, 10 * at + 10, folder)]
    return found


def test_extra_archives_do_not_shorten_what_is_kept_and_have_their_own_bound(tmp_path) -> None:
    found = with_auth(tmp_path, [1, 2, 3, 4, 5, 6])
    assert Retention(2, 3600).list_outdated([History(1, found)], 12) == [found[2], found[4], found[6]]


def test_an_archive_that_comes_at_its_time_counts_although_access_has_changed(tmp_path) -> None:
    found = with_auth(tmp_path, [1, 2, 3, 4, 5])
    assert Retention(2, 4).list_outdated([History(1, found)], 10) == found[:4]


def test_incremental_archives_go_with_an_extra_one_if_nothing_else_leads_to_them(tmp_path) -> None:
    found = with_auth(tmp_path, [1, 2, 3], bases={1: 15})
    assert Retention(1, 3600).list_outdated([History(1, found)], 6) == found[2:4]


def test_without_incremental_archives_each_full_one_counts(tmp_path) -> None:
    found = with_auth(tmp_path, [1, 2, 3])[::2]
    assert Retention(2, 3600).list_outdated([History(1, found)], 6) == found[:1]
