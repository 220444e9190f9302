"""Where a folder's archives show that the cluster was restored, emptied or replaced."""

import pytest

from etcdkit.admin.archive.folder import archive_name
from etcdkit.admin.archive.lineage import INDEX_NAME, format_index, read_histories
from etcdkit.admin.backup.folder import BackupFolder
from etcdkit.admin.backup.retention import Retention
from etcdkit.storage.schema import meta
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.admin.archive.archives import delete, put, write_archive

A, B, C = put(2, b"a", b"1"), put(3, b"b", b"1"), put(9, b"c", b"1")


def write_full(folder, second, revision, history, *, compacted=0, index=0, member=b"1"):
    known = {meta.CONSISTENT_INDEX: meta.encode_u64(index or 100 + revision)}
    if compacted:
        known[meta.FINISHED_COMPACT_REVISION] = encode_revision(compacted, 0)
    others = {b"meta": sorted(known.items()), b"members": [(member, b"{}")]}
    return write_archive(folder / archive_name(second * 1000, None, revision), history, others)


def sizes(folder):
    return {history.number: len(history.archives) for history in read_histories(folder)}


@pytest.mark.parametrize(
    ("is_same", "revision", "history", "options"),
    [
        pytest.param(True, 3, [A, B], {}, id="no change"),
        pytest.param(True, 9, [A, B, delete(4, b"a"), C], {}, id="more changes"),
        pytest.param(True, 9, [A, B, C], {"index": 8, "member": b"2"}, id="moved without a loss"),
        pytest.param(True, 9, [A, put(5, b"b", b"2", created=3, version=2), C], {"compacted": 8}, id="compacted"),
        pytest.param(False, 9, [C], {"compacted": 8}, id="no key is left"),
        pytest.param(False, 0, [], {}, id="empty"),
        pytest.param(False, 3, [A, put(3, b"b", b"2")], {}, id="other value"),
        pytest.param(False, 9, [A, put(3, b"x", b"1"), C], {}, id="overtaken"),
        pytest.param(False, 9, [put(3, b"b", b"2"), C], {"compacted": 8}, id="compacted, other value"),
        pytest.param(False, 9, [put(5, b"x", b"2", created=3, version=2), C], {"compacted": 8}, id="other key"),
        pytest.param(False, 9, [A, (encode_revision(9, 0), b"")], {"compacted": 9}, id="bumped"),
        pytest.param(False, 9, [A, C], {"compacted": 8, "index": 12}, id="new log"),
        pytest.param(False, 9, [A, C], {"compacted": 8, "member": b"2"}, id="other members"),
    ],
)
def test_a_full_archive_is_compared_with_the_keys_before_it(is_same, revision, history, options, tmp_path) -> None:
    write_full(tmp_path, 1, 3, [A, B])
    write_full(tmp_path, 2, revision, history, **options)
    assert sizes(tmp_path) == ({1: 2} if is_same else {1: 1, 2: 1})


def test_a_cluster_of_locks_keeps_its_history(tmp_path) -> None:
    write_full(tmp_path, 1, 2, [put(2, b"lock", b"", lease=7)])
    write_full(tmp_path, 2, 9, [put(9, b"lock", b"", lease=8)], compacted=8)
    assert sizes(tmp_path) == {1: 2}


def outdated(folder, now):
    """The revisions that `--keep=1` removes with a period of 100 s; the same with the index as without it."""
    compared = read_histories(folder)
    BackupFolder(folder).close()
    assert read_histories(folder) == compared
    return [archive.revision for archive in Retention(1, 100).list_outdated(compared, now)]


def test_archives_of_locks_that_may_be_lost_go_by_age(tmp_path) -> None:
    write_full(tmp_path, 1, 2, [put(2, b"lock", b"", lease=7)])
    for second in (2, 3):
        write_full(tmp_path, second, 9, [put(9, b"lock", b"", lease=8)], compacted=8)
    assert outdated(tmp_path, 4) == [9]
    assert outdated(tmp_path, 102) == [2, 9]


def test_archives_of_a_queue_do_not_pile_up(tmp_path) -> None:
    for at in (10, 20, 30, 40):
        write_full(tmp_path, at, at, [put(at, b"job%d" % at, b"")], compacted=at)
    write_full(tmp_path, 50, 2, [A])
    assert outdated(tmp_path, 51) == []
    assert outdated(tmp_path, 1000) == [20, 30], "the first may be a real loss, and the last is one"


def test_a_restored_cluster_has_a_history_of_its_own(tmp_path) -> None:
    """An incremental archive may end before the full one that was made at the same time."""
    spans = [(None, 100), (100, 180), (None, 200), (180, 190), (None, 150), (150, 400)]
    for at, span in enumerate(spans):
        (tmp_path / archive_name(at, *span)).touch()
    assert sizes(tmp_path) == {1: 4, 2: 2}


def test_a_damaged_archive_hides_no_restore(tmp_path) -> None:
    write_full(tmp_path, 1, 3, [A, B])
    write_full(tmp_path, 2, 3, [A, B]).write_bytes(b"damaged")
    write_full(tmp_path, 3, 9, [A, put(3, b"x", b"1"), C])
    assert sizes(tmp_path) == {1: 2, 2: 1}


def test_the_index_keeps_the_numbers_and_may_be_damaged(tmp_path) -> None:
    first, *_ = (write_full(tmp_path, second, 2, [put(2, b"a", b"%d" % second)]) for second in (1, 2, 3))
    (tmp_path / INDEX_NAME).write_bytes(format_index(read_histories(tmp_path)).replace("\n", "\r\n").encode())
    first.unlink()
    assert sizes(tmp_path) == {2: 1, 3: 1}

    (tmp_path / INDEX_NAME).write_bytes(b"\xff\0 nonsense")
    assert sizes(tmp_path) == {1: 1, 2: 1}
