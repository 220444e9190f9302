"""Deletions of many keys: they take several calls, and nothing of them shows before the last one."""

from pathlib import Path
from typing import Any

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from tests.support.storage.machine import open_machine
from tests.support.storage.store_on_disk import apply_txn, read, record_changes
from tests.unit.state.mvcc.many_keys import KEYS, fill

pytestmark = pytest.mark.parametrize(
    ("kind", "deletion"),
    [
        (kinds.DELETE_RANGE, pb.DeleteRangeRequest(key=b"0", range_end=b"1", prev_kv=True)),
        (kinds.LEASE_REVOKE, pb.LeaseRevokeRequest(ID=7)),
    ],
)


def look(store: Store) -> list[object]:
    exists = pb.TxnRequest(compare=[pb.Compare(key=KEYS[0], version=1)])
    count = pb.RangeRequest(key=b"0", range_end=b"1", count_only=True)
    answers = [apply_txn(store, exists), store.range(count), store.get(KEYS[0])]
    return [read(store, b"0", b"1"), store.hash_kv(), *map(repr, answers)]


def test_readers_see_nothing_and_then_everything(tmp_path: Path, kind: int, deletion: Any) -> None:
    with open_machine(tmp_path) as machine:
        fill(machine)
        store, entry, calls = machine.store, machine.entry(kind, deletion), 0
        before = look(store)
        while machine.applier.apply_entry(entry) is None:
            calls += 1
            assert (look(store), store.take_changes()) == (before, [])
            if store.is_writing:  # the first watcher comes half way
                record_changes(store)

        assert calls >= 2
        assert (read(store, b"0", b"1"), machine.lessor.keys_of(7)) == ([], [])
        changes = [(change.key, change.revision) for part in store.slices_of(3) for change in part]
        assert changes == [(key, 3) for key in KEYS]
        assert [(change.key, change.revision) for change in store.take_changes()] == changes[: store.slice_kvs + 1]
        assert [change.key for change in store.changes_between(3, 4)[0]] == KEYS


def test_a_stop_half_way_leaves_nothing_on_disk(tmp_path: Path, kind: int, deletion: Any) -> None:
    with open_machine(tmp_path) as machine:
        fill(machine)
        before, entry = look(machine.store), machine.entry(kind, deletion)
        while not machine.lessor.are_keys_changing:
            assert machine.applier.apply_entry(entry) is None

    with open_machine(tmp_path) as machine:
        assert (look(machine.store), machine.lessor.keys_of(7)) == (before, KEYS)
        machine.finish(entry)
        assert machine.store.keys_total == 0
