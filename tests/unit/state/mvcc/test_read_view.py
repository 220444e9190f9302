"""Reads in slices: if compaction passes the revision that they name, they fail. They never return a part."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from etcdkit.base.errors import Compacted
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, RangeRequest
from etcdkit.state.mvcc.range_chunks import chunk_steps
from etcdkit.state.mvcc.store import Store
from tests.unit.state.mvcc.store_on_disk import open_store

KEYS = 2500
READS: dict[str, Callable[[Store], Iterator[object]]] = {
    "count": lambda store: store.range_steps(RangeRequest(key=b"0", range_end=b"1", count_only=True, revision=KEYS)),
    "stream": lambda store: chunk_steps(store, RangeRequest(key=b"0", range_end=b"1", revision=2)),
}


@pytest.mark.parametrize("value_bytes", [0, 2000])
@pytest.mark.parametrize("name", READS)
def test_all_remaining_keys_are_compacted_between_two_slices(tmp_path: Path, name: str, value_bytes: int) -> None:
    with open_store(tmp_path) as store:
        for number in reversed(range(KEYS)):
            store.put(b"%05d" % number, bytes(value_bytes))
    with open_store(tmp_path) as store:
        steps = READS[name](store)
        next(steps)
        store.apply_delete_range(DeleteRangeRequest(key=b"0", range_end=b"1"))
        store.compact(store.put(b"other", b"").revision)
        for _ in range(100):
            store.compact_step()

        with pytest.raises(Compacted):
            list(steps)
