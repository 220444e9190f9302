"""Lists of changes: where they are cut."""

from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.change_list import cut_at_revision, find_large_revision


def changes_at(*revisions: int) -> list[Change]:
    return [Change(b"k", b"v", False, revision) for revision in revisions]


def test_a_part_has_whole_revisions_and_at_least_one() -> None:
    assert [cut_at_revision(changes_at(1, 1, 2, 2, 3), 0, size) for size in (1, 3, 4, 5)] == [2, 2, 4, 5]


def test_a_large_revision_has_more_changes_than_the_limit() -> None:
    changes = changes_at(1, 2, 2, 3, 3, 3)

    assert [find_large_revision(changes, limit) for limit in (1, 2, 3)] == [(1, 3), (3, 6), None]
