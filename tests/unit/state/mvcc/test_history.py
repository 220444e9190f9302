"""The history in pieces: no revision is torn apart."""

from pathlib import Path

import pytest

from etcdkit.pb.rpc_pb2 import PutRequest, RequestOp, TxnRequest
from tests.support.storage.store_on_disk import apply_txn, open_store


def test_pieces_end_between_revisions(tmp_path: Path) -> None:
    with open_store(tmp_path) as store:
        for _ in range(3):
            puts = [RequestOp(request_put=PutRequest(key=b"%d" % number)) for number in range(3)]
            apply_txn(store, TxnRequest(success=puts))

        assert [len(part) for part in pieces(store.changes_between, 2, 5, 4)] == [3, 3, 3]
        assert [len(part) for part in pieces(store.changes_between, 2, 5, 1)] == [3, 3, 3]
        assert [len(part) for part in pieces(store.changes_between, 2, 5, 6)] == [6, 3]
        assert store.changes_between(5, 5) == ([], 5)


@pytest.mark.parametrize(("limit", "enough_bytes", "count"), [(9, 1, 3), (9, 3000, 3), (9, 4000, 6), (5, 4000, 3)])
def test_a_read_ends_with_the_revision_that_has_enough_bytes(tmp_path, limit, enough_bytes, count):
    puts = [RequestOp(request_put=PutRequest(key=b"%d" % number, value=bytes(1000))) for number in range(3)]
    for _ in ("in the write buffer", "on disk"):
        with open_store(tmp_path) as store:
            while store.current_revision < 4:
                apply_txn(store, TxnRequest(success=puts))

            changes, next_revision = store.changes_between(2, 5, limit, enough_bytes)

            assert [change.revision for change in changes] == [2, 2, 2, 3, 3, 3][:count]
            assert next_revision == changes[-1].revision + 1


def test_slices_of_a_revision_end_by_size(tmp_path):
    puts = [RequestOp(request_put=PutRequest(key=b"%d" % number, value=bytes(300_000))) for number in range(5)]
    with open_store(tmp_path) as store:
        apply_txn(store, TxnRequest(success=puts))

        assert [len(part) for part in store.slices_of(2)] == [2, 2, 1]


def pieces(read: object, start: int, end: int, limit: int) -> list[list[object]]:
    found = []
    while start < end:
        changes, start = read(start, end, limit)  # type: ignore[operator]
        found.append(changes)
    return found
