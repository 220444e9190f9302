"""Which archives lead to a revision."""

from pathlib import Path

import pytest

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import NotArchived, Record, find_record, plan_restore


def archives(*spans: int | tuple[int, int]) -> list[Archive]:
    """A number is a full archive, a pair an incremental one."""
    return [
        Archive(at, None, span, Path(str(at))) if isinstance(span, int) else Archive(at, *span, Path(str(at)))
        for at, span in enumerate(spans)
    ]


HISTORY = archives(100, (100, 180), (180, 260), 300, (260, 290), (290, 340), (500, 600), 700)


@pytest.mark.parametrize(
    ("revision", "chain"),
    [
        (100, [0]),
        (101, [0, 1]),
        (180, [0, 1]),
        (200, [0, 1, 2]),
        (270, [0, 1, 2, 4]),
        (299, [0, 1, 2, 4, 5]),
        (300, [3]),
        (301, [3, 5]),
        (460, [7]),
        (700, [7]),
    ],
)
def test_the_newest_full_archive_is_continued(revision: int, chain: list[int]) -> None:
    found = plan_restore(HISTORY, revision, lambda archive: 450)
    assert [HISTORY.index(archive) for archive in found] == chain


def test_a_damaged_chain_can_be_left_out_by_a_later_full_archive() -> None:
    holes = archives(100, (180, 260), 300)
    assert plan_restore(holes, 200, lambda archive: 150) == holes[2:]


@pytest.mark.parametrize(("revision", "text"), [(400, "compacted before"), (99, "100 to 700"), (701, "100 to 700")])
def test_what_is_not_there_is_told(revision: int, text: str) -> None:
    with pytest.raises(NotArchived, match=text):
        plan_restore(HISTORY, revision, lambda archive: 450)


def test_the_last_record_is_that_of_the_highest_revision() -> None:
    # A full archive gets its name long after its revision was current.
    records = [Record(40, 105), Record(50, 100), Record(50, 90), Record(60, 110)]
    assert find_record(records, 107) == Record(50, 100)
    assert find_record(records, 110) == Record(60, 110)
    assert find_record(records, 89) is None
