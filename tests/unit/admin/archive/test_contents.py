"""The keys of an archive at any of its revisions."""

from pathlib import Path

import pytest

from etcdkit.admin import AdminError
from etcdkit.admin.archive.contents import Contents
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.admin.archive.archives import delete, put, write_archive

HISTORY = [
    put(3, b"b", b"old", lease=9),
    put(4, b"a", b"1"),
    put(5, b"b", b"new", created=3, version=2),
    delete(6, b"a"),
]


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    return write_archive(tmp_path / "a", HISTORY, {b"meta": [(b"finishedCompactRev", encode_revision(3, 0))]})


@pytest.mark.parametrize(
    ("revision", "expected"),
    [
        (3, {b"b": b"old"}),
        (4, {b"a": b"1", b"b": b"old"}),
        (5, {b"a": b"1", b"b": b"new"}),
        (6, {b"b": b"new"}),
        (0, {b"b": b"new"}),
    ],
)
def test_each_revision_has_its_keys(revision: int, expected: dict[bytes, bytes], archive: Path) -> None:
    contents = Contents(archive, revision)
    assert list(contents.entries()) == list(expected)
    assert contents.values({b"a", b"b"}) == expected
    assert list(contents.entries(b"a")) == [key for key in expected if key == b"a"]


def test_an_entry_has_what_a_list_shows(archive: Path) -> None:
    entry = Contents(archive, 4).entries()[b"b"]
    assert (entry.mod_revision, entry.version, entry.lease, entry.value_bytes) == (3, 1, 9, 3)


@pytest.mark.parametrize("revision", [2, 7])
def test_other_revisions_are_refused(revision: int, archive: Path) -> None:
    with pytest.raises(AdminError, match="3 to 6"):
        Contents(archive, revision)
