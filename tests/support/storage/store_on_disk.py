"""A store on a real backend in a folder of the test's, and a lessor that notes what it is told."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from etcdkit.pb.rpc_pb2 import RangeRequest, RangeResponse, TxnRequest
from etcdkit.state.mvcc.answer import Answer, run_steps
from etcdkit.state.mvcc.index import Index
from etcdkit.state.mvcc.keyspace import NO_HOLD
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.txn_plan import TxnPlan
from etcdkit.storage.backend.backend import Backend


class Leases:
    """Knows the leases that it was made with."""

    def __init__(self, *lease_ids: int) -> None:
        self.keys: dict[int, set[bytes]] = {lease_id: set() for lease_id in lease_ids}

    def exists(self, lease_id: int) -> bool:
        return lease_id in self.keys

    def attach(self, lease_id: int, key: bytes) -> None:
        self.keys[lease_id].add(key)

    def detach(self, lease_id: int, key: bytes) -> None:
        self.keys[lease_id].remove(key)


@contextmanager
def open_store(directory: Path, leases: Leases | None = None, **options: Any) -> Iterator[Store]:
    """Open, restore, and close in a way that keeps everything."""
    backend = Backend.open(directory)
    try:
        store = Store(backend, leases, **options)
        store.restore()
        yield store
        backend.end_entry(backend.consistent_index + 1, 1)
    finally:
        backend.close()


def apply_txn(store: Store, request: TxnRequest | TxnPlan) -> Answer:
    """Carry out a transaction, however many keys it has."""
    answer = store.apply_small_txn(request)
    return run_steps(store.txn_steps(request)) if answer is None else answer


def record_changes(store: Store) -> None:
    """Do what the first watcher does, without keeping any history."""
    store.hold_for_watchers(NO_HOLD - 1)


def index_of(store: Store) -> Index:
    return store._keyspace.index


def finish_compaction(store: Store) -> None:
    while not store.compact_step():
        pass


def read(store: Store, key: bytes, range_end: bytes = b"", revision: int = 0) -> list[tuple[bytes, bytes]]:
    """Return keys and values of a range."""
    request = RangeRequest(key=key, range_end=range_end, revision=revision)
    response = RangeResponse.FromString(store.range(request).body)
    return [(kv.key, kv.value) for kv in response.kvs]
