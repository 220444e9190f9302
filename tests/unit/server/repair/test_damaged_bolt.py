"""A damaged bbolt file, beside a log that does not reach back to its start. Random damage: tests/model."""

import struct

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.revision_holes import RecordRuns
from etcdkit.storage.bolt.pages import BRANCH, LEAF, PAGE_HEADER, BoltError
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import replace_buckets
from etcdkit.storage.schema.revisions import decode_revision, encode_revision
from tests.support.faults.member_damage import overwrite
from tests.support.server.short_log import MIDDLE, entry, look, records_of, replace_store_by_bolt, write_member
from tests.support.storage.stored import change_in_place, import_bolt

COUNT_OFFSET = 10


@pytest.fixture
def whole(tmp_path):
    records = write_member(tmp_path)
    replace_store_by_bolt(DataDir(tmp_path))
    return records


def drop_revisions(data_dir, *revisions):
    with BoltReader(data_dir.db) as reader:
        kept = [item for item in records_of(reader).items() if decode_revision(item[0])[0] not in revisions]
        replace_buckets(reader, data_dir.db, {b"key": kept})


@pytest.mark.parametrize("kind", [LEAF, BRANCH])
def test_a_changed_count_is_refused_by_an_import_and_corrected_by_a_rescue(whole, tmp_path, kind):
    db = DataDir(tmp_path).db
    heads = {at: PAGE_HEADER.unpack_from(db.read_bytes(), at) for at in range(8192, db.stat().st_size, 4096)}
    start, count = next((at, head[2]) for at, head in heads.items() if head[1] == kind)
    overwrite(db, start + COUNT_OFFSET, struct.pack("<H", count - 2))

    with pytest.raises(BoltError):
        import_bolt(db, tmp_path / "member")
    records, rescued = look(tmp_path)

    assert records == whole and not rescued.missing


@pytest.mark.parametrize("head", [b"^%b\n\x05key30", b"_%b\xff\xffkey30"], ids=["revision", "content"])
def test_a_record_that_cannot_be_decoded_is_made_again(whole, tmp_path, head):
    main = (71).to_bytes(8, "big")
    change_in_place(DataDir(tmp_path).db, main + b"_%b\n\x05key30" % bytes(8), main + head % bytes(8))

    records, rescued = look(tmp_path)

    assert records == whole and not rescued.missing


@pytest.mark.parametrize("is_imported", [False, True])
@pytest.mark.parametrize("revision", [5, MIDDLE])
def test_a_revision_without_a_record_is_made_again_or_named(whole, tmp_path, revision, is_imported):
    data_dir = DataDir(tmp_path)
    drop_revisions(data_dir, revision)
    if is_imported:
        import_bolt(data_dir.db.rename(data_dir.imported_db), data_dir.member)

    records, rescued = look(tmp_path)

    if revision == MIDDLE:
        assert records == whole and not rescued.missing
    else:  # from before the log
        assert rescued.missing[0].startswith("keys written between revision 4 and 6")


def test_what_a_compaction_has_removed_is_not_missing(tmp_path):
    write_member(tmp_path, entry(99, compaction=pb.CompactionRequest(revision=60)))
    replace_store_by_bolt(DataDir(tmp_path))
    drop_revisions(DataDir(tmp_path), *range(2, 21))

    assert not look(tmp_path)[1].missing


@pytest.mark.parametrize(
    ("names", "compacted", "holes"),
    [
        ([(2, 0), (3, 0), (3, 1), (4, 0)], 0, []),
        ([(4, 0), (2, 0), (3, 1), (3, 0), (3, 0)], 0, []),
        ([(3, 0)], 0, [(3, 0)]),
        ([(2, 0), (2, 2)], 0, [(2, 2)]),
        ([(2, 0), (3, 1)], 0, [(3, 1)]),
        ([(2, 0), (5, 3), (8, 0)], 7, []),
        ([(2, 0), (5, 3), (8, 0)], 6, [(8, 0)]),
    ],
)
def test_the_records_before_which_one_is_missing(names, compacted, holes):
    runs = RecordRuns()
    for name in names:
        runs.add(encode_revision(*name))

    assert [decode_revision(gap.before) for gap in runs.find_holes(compacted)] == holes
