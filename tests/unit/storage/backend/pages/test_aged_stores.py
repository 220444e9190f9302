"""Our reader of LMDB's pages accepts every file that LMDB writes. py-lmdb's verifier is the judge."""

import random
import struct
from contextlib import closing

import lmdb
import pytest
from lmdb.verify import verify

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.backend.pages.page_check import check_pages
from etcdkit.storage.backend.pages.page_file import BRANCH, MAGIC, PageFile, children_of, read_free_pages
from etcdkit.storage.backend.pages.wholeness import check_whole
from etcdkit.storage.backend.salvage.walk import read_pages
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import encode_revision

pytestmark = pytest.mark.slow(order=5)

COMMITS = 3000


def open_file(path):
    return lmdb.open(str(path), subdir=False, lib_version=0, map_size=1 << 32, max_dbs=buckets.COUNT + 1, sync=False)


class AgingStore:
    """Records with values of all sizes, compactions, and long readers. Long keys make one more tree deep."""

    def __init__(self, env, chance):
        self.env, self.chance = env, chance
        self.databases = [env.open_db(name) for name in (*buckets.NAMES, b"deep")]
        self.records, self.long_keys = {}, []
        self.reader = None

    def commit(self, revision):
        if self.chance.random() < 0.005:
            self.toggle_reader()
        size = self.chance.choices([10, 2000, 9000, 300_000], [80, 10, 9, 1])[0]
        record = KeyValue(key=b"k", value=bytes(size), create_revision=2, mod_revision=revision, version=revision - 1)
        key = encode_revision(revision, 0)
        self.records[key] = record.SerializeToString()
        self.long_keys.append(self.chance.randbytes(500))
        with self.env.begin(write=True) as txn:
            txn.put(key, self.records[key], db=self.databases[buckets.KEY], append=True)
            txn.put(self.long_keys[-1], b"", db=self.databases[-1])
            if revision % 700 == 0:
                self.compact(txn)

    def toggle_reader(self):
        if self.reader is None:
            self.reader = self.env.begin()
        else:
            self.reader.abort()
            self.reader = None

    def compact(self, txn):
        for key in self.chance.sample(sorted(self.records), len(self.records) * 9 // 10):
            txn.delete(key, db=self.databases[buckets.KEY])
            txn.delete(self.long_keys.pop(), db=self.databases[-1])
            del self.records[key]

    def statistics(self):
        with self.env.begin() as txn:
            return [self.env.stat(), *(txn.stat(database) for database in self.databases)]


def assert_accepted(path, store):
    """Return whether the tree of free pages has a branch."""
    assert verify(str(path), subdir=False) == []
    check_whole(path)
    check_pages(path)
    used = sum(each["branch_pages"] + each["leaf_pages"] + each["overflow_pages"] for each in store.statistics())
    records = {}
    with closing(PageFile(path)) as file:
        roots = file.roots[0]
        assert len(read_free_pages(file, roots)) == roots.last_page - 1 - used
        assert read_pages(file, roots, lambda _, key, value: records.update({key: value})).is_whole
        assert records == store.records
        return file.read_kind(roots.free_root) == BRANCH


@pytest.mark.parametrize("seed", range(3))
def test_every_state_of_an_aging_store_is_accepted(tmp_path, seed):
    free_branches, depth = 0, 0
    with open_file(tmp_path / "db") as env:
        store = AgingStore(env, random.Random(seed))
        for revision in range(2, COMMITS):
            store.commit(revision)
            if revision % 100 == 0:
                free_branches += assert_accepted(tmp_path / "db", store)
                depth = max(depth, store.statistics()[-1]["depth"])
        env.copy(str(tmp_path / "compact"), compact=True)
        assert_accepted(tmp_path / "compact", store)

    assert free_branches > 10 and depth >= 4, "the store has not aged"


def test_a_file_without_a_commit_has_two_metas(tmp_path):
    open_file(tmp_path / "db").close()

    check_pages(tmp_path / "db")
    with closing(PageFile(tmp_path / "db")) as file:
        assert [roots.transaction for roots in file.roots] == [0, 0]


def test_a_value_that_looks_like_a_meta_is_a_value(tmp_path):
    page = bytearray(4096)
    struct.pack_into("<I20xI100xQ", page, 16, MAGIC, 65536, 1 << 40)
    with open_file(tmp_path / "db") as env, env.begin(write=True) as txn:
        txn.put(b"a copy of another store", bytes(page * 40)[16:])

    with closing(PageFile(tmp_path / "db")) as file:
        assert [roots.transaction for roots in file.roots] == [1, 0]


def branch_with(*numbers):
    page = bytearray(4096)
    offsets = [2048 + 16 * position for position in range(len(numbers))]
    struct.pack_into(f"<HHH{len(offsets)}H", page, 10, BRANCH, 16 + 2 * len(offsets), 2048, *offsets)
    for offset, number in zip(offsets, numbers, strict=True):
        struct.pack_into("<IHHQ", page, offset, 7, 0, 8, number)
    return bytes(page)


@pytest.mark.parametrize(
    ("keys", "in_free_tree", "in_other_trees"),
    [((0, 255, 256), True, False), ((0, 256, 255), False, True), ((9, 1, 2), True, True), ((0,), True, False)],
)
def test_which_branches_are_valid(keys, in_free_tree, in_other_trees):
    assert bool(children_of(branch_with(*keys), is_free_tree=True)) == in_free_tree
    assert bool(children_of(branch_with(*keys))) == in_other_trees
