"""The cover and LMDB do not touch each other's bytes. bbolt itself judges it in tests/clients/test_bolt_cover.py."""

from contextlib import closing

import pytest

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.bolt_cover import NOTICE, PAGE_BYTES, maybe_write_cover
from etcdkit.storage.backend.pages.page_file import META_BYTES
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.bolt.pages import NotBolt
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets


def commit(member, count):
    with closing(Backend.open(member)) as backend:
        for number in range(count):
            backend.put(buckets.CLUSTER, b"%d" % number, b"value")
            backend.end_batch()
            backend.flush()
    return member / "snap/db"


def test_lmdb_leaves_the_place_unused(tmp_path):
    with closing(StoreVersion(tmp_path / "db")) as version:
        for number in range(4):
            version.write_id(b"%d" % number)
    first = (tmp_path / "db").read_bytes()[: 4 * PAGE_BYTES]

    assert not any(first[8:10] + first[META_BYTES:])


def test_commits_keep_the_cover(tmp_path):
    store = commit(tmp_path, 4)

    assert NOTICE in store.read_bytes() and not maybe_write_cover(store)


@pytest.mark.parametrize("written_until", [0, PAGE_BYTES + 512, 2 * PAGE_BYTES, 3 * PAGE_BYTES])
def test_an_open_completes_an_interrupted_cover(tmp_path, written_until):
    store = commit(tmp_path, 1)
    content = bytearray(store.read_bytes())
    cover, start = content[PAGE_BYTES : 3 * PAGE_BYTES], max(META_BYTES, written_until)
    content[8:10], content[start : 3 * PAGE_BYTES] = bytes(2), bytes(3 * PAGE_BYTES - start)
    store.write_bytes(content)

    with closing(Backend.open(tmp_path)) as backend:
        assert backend.get(buckets.CLUSTER, b"0") == b"value"

    assert store.read_bytes()[PAGE_BYTES : 3 * PAGE_BYTES] == cover and not maybe_write_cover(store)


def test_our_reader_does_not_take_a_store_for_a_bbolt_file(tmp_path):
    with pytest.raises(NotBolt):
        BoltReader(commit(tmp_path, 1))


def test_another_kind_of_file_gets_no_cover(tmp_path):
    (tmp_path / "db").write_bytes(bytes(8192))

    with pytest.raises(AssertionError):
        maybe_write_cover(tmp_path / "db")
    assert (tmp_path / "db").read_bytes() == bytes(8192)
