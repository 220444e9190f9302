"""Archives one after the other are one database."""

from pathlib import Path

import pytest

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.leases import ENDED_LEASE_SECONDS, encode_ttls
from etcdkit.admin.archive.replay import ArchiveReplay
from etcdkit.pb import lease_pb2
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.admin.archive.archives import delete, put, write_archive

FIRST = [put(2, b"a", b"1"), put(3, b"b", b"1", lease=7)]
SECOND = [put(3, b"b", b"1", lease=7), put(4, b"c", b"1", lease=8), put(5, b"d", b"1", lease=9)]
THIRD = [delete(6, b"d"), put(7, b"e", b"1")]


def lease(number: int, ttl: int) -> Item:
    return number.to_bytes(8, "big"), lease_pb2.Lease(ID=number, TTL=ttl).SerializeToString()


def replay(folder: Path, revision: int) -> dict[bytes, list[Item]]:
    archives = [
        Archive(1, None, 3, write_archive(folder / "1", FIRST, {b"lease": [lease(7, 70)], b"auth": [(b"x", b"y")]})),
        Archive(2, 2, 5, write_archive(folder / "2", SECOND, {b"lease": [lease(8, 80)], b"times": []})),
        Archive(3, 5, 7, write_archive(folder / "3", THIRD, {b"times": []})),
    ]
    with ArchiveReplay(archives, revision) as source:
        return {name: [item for items in source.iterate(name) for item in items] for name in source.bucket_names()}


def test_the_history_is_continued_and_cut(tmp_path: Path) -> None:
    assert replay(tmp_path, 7)[b"key"] == [*FIRST, *SECOND[1:], *THIRD]
    assert replay(tmp_path, 5)[b"key"] == [*FIRST, *SECOND[1:]]
    assert replay(tmp_path, 2)[b"key"] == FIRST[:1]
    assert replay(tmp_path, 7)[b"auth"] == [(b"x", b"y")]


def test_keys_have_their_leases(tmp_path: Path) -> None:
    """Nobody knows how long lease 9 was to live: it had ended when it was asked for."""
    assert replay(tmp_path, 5)[b"lease"] == [lease(7, 70), lease(8, 80), lease(9, ENDED_LEASE_SECONDS)]
    assert replay(tmp_path, 7)[b"lease"] == [lease(7, 70), lease(8, 80)], "its key is gone"


def test_a_revision_may_be_spread_over_pages(tmp_path: Path) -> None:
    value = put(2, b"a", b"1")[1]
    many = [(encode_revision(2, number), value) for number in range(900)]
    full = Archive(1, None, 1, write_archive(tmp_path / "1", []))
    increment = Archive(2, 1, 2, write_archive(tmp_path / "2", many))
    with ArchiveReplay([full, increment], 2) as source:
        assert [item for items in source.iterate(b"key") for item in items] == many


# Lease 7 has keys at 2 and 3, and again from 5 on. Lease 8 ends with its key at 6; lease 9 never has one.
REUSED = [delete(4, b"b"), put(5, b"b", b"2", lease=7), delete(6, b"a")]


@pytest.mark.parametrize(
    ("before", "after", "revision", "expected", "guessed"),
    [
        (5, {b"meta": encode_ttls([(7, 6, 3600)], [])}, 6, {7: 3600}, []),
        (3600, {b"meta": encode_ttls([(7, 6, 5)], [(1, 6, 10)])}, 6, {1: 10, 7: 5}, []),
        (5, {b"meta": encode_ttls([(7, 6, 3600)], [])}, 3, {7: 5, 8: 80, 9: 90}, []),
        (5, {b"meta": encode_ttls([(7, 6, 3600)], [])}, 4, {8: 80, 9: 90}, []),
        (5, {b"meta": encode_ttls([], None)}, 5, {7: 5, 8: 80, 9: 90}, [7]),
        (5, {b"lease": [lease(7, 3600)]}, 6, {7: 3600, 9: 90}, []),  # as older versions wrote it
    ],
)
def test_an_id_that_is_granted_again(before, after, revision, expected, guessed, tmp_path: Path) -> None:
    leases = {b"lease": [lease(7, before), lease(8, 80), lease(9, 90)]}
    history = [put(2, b"a", b"1", lease=8), put(3, b"b", b"1", lease=7)]
    full = Archive(1, None, 3, write_archive(tmp_path / "1", history, leases))
    chain = [full, Archive(2, 3, 6, write_archive(tmp_path / "2", REUSED, after))]
    with ArchiveReplay(chain, revision) as source:
        list(source.iterate(b"key"))
        assert list(source.iterate(b"lease")) == [[lease(*each) for each in expected.items()]]
    assert source.leases.guessed == guessed
