"""The space quota: from which byte on nothing more is taken."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from etcdkit.pb.rpc_pb2 import (
    AlarmRequest,
    CompactionRequest,
    DeleteRangeRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)
from etcdkit.server.requests.quota import NEAR_BYTES, QUOTA_BYTES_DEFAULT, Quota
from etcdkit.state.mvcc.txn_plan import read_all
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.size_estimate import LEASE_COST_BYTES, put_cost
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema import buckets

PUT = PutRequest(key=b"k", value=bytes(1000))
PUT_TXN = read_all(TxnRequest(success=[RequestOp(request_put=PUT), RequestOp(request_put=PUT)]))


@pytest.fixture
def backend(tmp_path: Path) -> Iterator[Backend]:
    backend = Backend.open(tmp_path)
    yield backend
    backend.close()


def quota_with_room(backend: Backend, room_bytes: int) -> Quota:
    return Quota(backend, backend.size_bytes() - backend.overhead_bytes() + room_bytes)


def has_room(quota: Quota, kind: int, request: Any) -> bool:
    return quota.has_room_for(kind, request, 1, ())


def test_zero_is_the_default_and_less_is_none(backend: Backend) -> None:
    assert Quota(backend, 0).limit_bytes == QUOTA_BYTES_DEFAULT == 2 * 1024**3
    assert Quota(backend, -1).limit_bytes is None
    assert Quota(backend, 5).limit_bytes == 5


@pytest.mark.parametrize(
    ("kind", "request_", "cost"),
    [
        (kinds.PUT, PUT, put_cost(PUT)),
        (kinds.TXN, PUT_TXN, 2 * put_cost(PUT)),
        (kinds.LEASE_GRANT, LeaseGrantRequest(ID=1, TTL=1), LEASE_COST_BYTES),
    ],
)
def test_the_limit_itself_is_too_much(backend: Backend, kind: int, request_: object, cost: int) -> None:
    assert not has_room(quota_with_room(backend, cost), kind, request_)
    assert has_room(quota_with_room(backend, cost + 1), kind, request_)


@pytest.mark.parametrize(
    ("kind", "request_"),
    [
        (kinds.RANGE, RangeRequest(key=b"a")),
        (kinds.DELETE_RANGE, DeleteRangeRequest(key=b"a")),
        (kinds.COMPACTION, CompactionRequest(revision=1)),
        (kinds.ALARM, AlarmRequest(memberID=1)),
        (kinds.LEASE_REVOKE, LeaseRevokeRequest(ID=1)),
    ],
)
def test_what_makes_room_or_only_reads_always_passes(backend: Backend, kind: int, request_: object) -> None:
    assert has_room(Quota(backend, 1), kind, request_)


def test_a_transaction_that_only_reads_or_deletes_passes_a_full_database(backend: Backend) -> None:
    """As in etcd since 3.5.7; before, deleting by transactions was refused when it was needed most."""
    read = RequestOp(request_range=RangeRequest(key=b"a"))
    delete = RequestOp(request_delete_range=DeleteRangeRequest(key=b"a"))

    assert has_room(Quota(backend, 1), kinds.TXN, read_all(TxnRequest(success=[read, delete])))
    assert not has_room(Quota(backend, 1), kinds.TXN, read_all(TxnRequest(success=[read, RequestOp(request_put=PUT)])))


def test_without_a_quota_everything_passes(backend: Backend) -> None:
    assert has_room(Quota(backend, -1), kinds.PUT, PUT)


def test_what_waits_to_be_written_counts(backend: Backend) -> None:
    quota = quota_with_room(backend, 2000)
    assert has_room(quota, kinds.PUT, PUT)
    backend.put(buckets.KEY, b"k", bytes(1000))
    backend.end_entry(1, 1)

    assert not has_room(quota, kinds.PUT, PUT)


def test_own_proposals_count_until_they_are_applied(backend: Backend) -> None:
    quota, pending = quota_with_room(backend, 2 * put_cost(PUT) + 1), {1, 2}

    assert quota.has_room_for(kinds.PUT, PUT, 1, pending)
    assert quota.has_room_for(kinds.PUT, PUT, 2, pending)
    assert not quota.has_room_for(kinds.PUT, PUT, 3, pending)
    pending.remove(1)
    assert quota.has_room_for(kinds.PUT, PUT, 4, pending)


def test_far_from_the_quota_requests_pass_without_a_look(backend: Backend) -> None:
    """Even the dearest ones do not bring the database near the quota until the next look."""
    quota = quota_with_room(backend, 3 * NEAR_BYTES)
    dearest = PutRequest(key=b"k")

    count = quota.free_bytes() // len(dearest.SerializeToString())

    assert count > 100_000
    assert count * put_cost(dearest) <= 2 * NEAR_BYTES
    assert quota_with_room(backend, NEAR_BYTES).free_bytes() == 0
    assert Quota(backend, -1).free_bytes() > 1 << 50


def test_a_quota_is_mostly_used_above_three_quarters(backend):
    size = backend.size_in_use_bytes()
    quotas = [Quota(backend, limit) for limit in (int(1.3 * size), int(1.4 * size), -1)]
    assert [quota.is_mostly_used() for quota in quotas] == [True, False, False]
