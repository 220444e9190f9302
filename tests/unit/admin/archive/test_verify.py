"""The deep check finds what a correct hash hides."""

from pathlib import Path

import pytest

from etcdkit.admin.archive.verify import ArchiveDamaged, verify_archive
from etcdkit.pb import auth_pb2, lease_pb2
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.admin.archive.archives import Item, delete, put, write_archive

HISTORY = [
    put(2, b"a", b"1"),
    put(3, b"a", b"2", created=2, version=2),
    put(4, b"b", b"1", lease=7),
    delete(5, b"a"),
    put(6, b"a", b"3"),
]
LEASE = [((7).to_bytes(8, "big"), lease_pb2.Lease(ID=7, TTL=60).SerializeToString())]
USERS = [(b"root", auth_pb2.User(name=b"root", roles=[b"root"]).SerializeToString())]
ROLES = [(b"root", auth_pb2.Role(name=b"root").SerializeToString())]


def failure_of(path: Path) -> str:
    with pytest.raises(ArchiveDamaged) as raised:
        verify_archive(path)
    return str(raised.value)


def test_a_sound_archive_is_described(tmp_path: Path) -> None:
    others = {b"lease": LEASE, b"authUsers": USERS, b"authRoles": ROLES, b"auth": [(b"authEnabled", b"\1")]}
    found = verify_archive(write_archive(tmp_path / "a", HISTORY, others))

    assert (found.revision, found.revisions, found.keys) == (6, 5, 2)
    assert (found.leases, found.users, found.roles, found.notes) == (1, 1, 1, [])


def test_a_compaction_may_have_removed_the_last_revision(tmp_path: Path) -> None:
    compacted = [(b"finishedCompactRev", encode_revision(9, 0))]
    found = verify_archive(write_archive(tmp_path / "a", HISTORY, {b"lease": LEASE, b"meta": compacted}))
    assert (found.revision, found.compact_revision) == (9, 9)


def test_a_key_without_its_lease_is_noted(tmp_path: Path) -> None:
    assert "1 keys belong to a lease" in verify_archive(write_archive(tmp_path / "a", HISTORY)).notes[0]


def test_what_etcd_tolerates_is_only_noted(tmp_path: Path) -> None:
    """The role root can be granted, and usually is, without being there."""
    others = {b"lease": LEASE, b"authUsers": USERS, b"auth": [(b"authEnabled", b"\1")]}
    assert verify_archive(write_archive(tmp_path / "a", HISTORY, others)).notes == []

    alice = [(b"alice", auth_pb2.User(name=b"alice", roles=[b"gone"]).SerializeToString())]
    notes = verify_archive(write_archive(tmp_path / "a", HISTORY, others | {b"authUsers": alice})).notes
    assert notes == [
        "user alice has the role gone, which does not exist",
        "authentication is enabled, but there is no user root",
    ]


def test_every_flipped_bit_of_the_data_is_found(tmp_path: Path) -> None:
    path = write_archive(tmp_path / "a", HISTORY)
    data = path.read_bytes()
    for at in range(0, len(data), 997):
        path.write_bytes(data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :])
        assert "sha256" in failure_of(path)
    path.write_bytes(data[:-32])
    assert "missing hash" in failure_of(path)
    assert verify_archive(path, check_hash=False).revision == 6


@pytest.mark.parametrize(
    ("history", "text"),
    [
        ([put(2, b"a", b"1"), put(3, b"a", b"2", created=2, version=3)], "does not continue"),
        ([put(2, b"a", b"1"), put(3, b"a", b"2")], "does not continue"),
        ([(encode_revision(3, 0), put(2, b"a", b"1")[1])], "does not continue"),
        ([(encode_revision(3, 0), b"\xff\xff")], "cannot be decoded"),
        ([(b"x", b"y")], "not a revision"),
    ],
)
def test_a_history_with_a_gap_is_damaged(history: list[Item], text: str, tmp_path: Path) -> None:
    assert text in failure_of(write_archive(tmp_path / "a", history))


@pytest.mark.parametrize(
    ("others", "text"),
    [
        ({b"lease": [((8).to_bytes(8, "big"), LEASE[0][1])]}, "another lease"),
        ({b"authUsers": [(b"x", USERS[0][1])], b"authRoles": ROLES}, "is that of"),
        ({b"authRoles": [(b"x", b"\xff")]}, "cannot be decoded"),
        ({b"auth": [(b"authEnabled", b"x")]}, "not readable"),
        ({b"members": [(b"1f", b'{"id":30}')]}, "member 1f"),
    ],
)
def test_damaged_records_are_found(others: dict[bytes, list[Item]], text: str, tmp_path: Path) -> None:
    assert text in failure_of(write_archive(tmp_path / "a", HISTORY, others))


def test_a_file_of_another_program_is_refused(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(b"x" * 9000)
    with pytest.raises(ArchiveDamaged):
        verify_archive(tmp_path / "a", check_hash=False)
    with pytest.raises(ArchiveDamaged, match="no such file"):
        verify_archive(tmp_path / "b")
