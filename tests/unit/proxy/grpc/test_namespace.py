"""Keys with and without their prefix."""

import pytest

from etcdkit.base.errors import EtcdError, TooManyOps
from etcdkit.client.rpc import request as build
from etcdkit.pb import kv_pb2 as kv
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.namespace import LEVELS_MAX, Namespace

SPACE = Namespace(b"p/")


@pytest.mark.parametrize(
    ("key", "end", "expected"),
    [
        (b"a", b"", (b"p/a", b"")),
        (b"a", b"b", (b"p/a", b"p/b")),
        (b"a", b"\0", (b"p/a", b"p0")),
        (b"", b"b", (b"", b"b")),
    ],
)
def test_ranges(key: bytes, end: bytes, expected: tuple[bytes, bytes]) -> None:
    request = rpc.RangeRequest(key=key, range_end=end)
    SPACE.add_to_range(request)

    assert (request.key, request.range_end) == expected


def test_a_watch_of_everything_sees_the_namespace() -> None:
    request = rpc.WatchCreateRequest(key=b"", range_end=b"\0")
    SPACE.add_to_watch(request)

    assert (request.key, request.range_end) == (b"p/", b"p0")


def test_transactions_at_every_depth() -> None:
    inner = build.txn_request([], [build.put_request(b"c", b"")], [])
    request = build.txn_request(
        [build.compare("version", b"a", "=", 1)],
        [build.range_request(b"a"), inner],
        [build.delete_request(b"b", range_end=b"c")],
    )
    list(SPACE.add_to_txn_steps(request))

    assert request.compare[0].key == b"p/a"
    assert request.success[0].request_range.key == b"p/a"
    assert rpc.TxnRequest.FromString(request.success[1].request_txn).success[0].request_put.key == b"p/c"
    assert request.failure[0].request_delete_range.range_end == b"p/c"


def test_answers_at_every_depth() -> None:
    pair = kv.KeyValue(key=b"p/a")
    inner = rpc.TxnResponse(responses=[rpc.ResponseOp(response_put=rpc.PutResponse(prev_kv=pair))])
    answer = rpc.TxnResponse(
        responses=[
            rpc.ResponseOp(response_range=rpc.RangeResponse(kvs=[pair])),
            rpc.ResponseOp(response_delete_range=rpc.DeleteRangeResponse(prev_kvs=[pair])),
            rpc.ResponseOp(response_txn=inner.SerializeToString()),
        ]
    )
    SPACE.take_from(answer)

    assert answer.responses[0].response_range.kvs[0].key == b"a"
    assert answer.responses[1].response_delete_range.prev_kvs[0].key == b"a"
    nested = rpc.TxnResponse.FromString(answer.responses[2].response_txn)
    assert nested.responses[0].response_put.prev_kv.key == b"a"


def test_events_and_leases() -> None:
    event = kv.Event(kv=kv.KeyValue(key=b"p/a"))
    lease = rpc.LeaseTimeToLiveResponse(keys=[b"p/a", b"other"])
    SPACE.take_from_events([event])
    SPACE.take_from_lease(lease)

    assert (event.kv.key, list(lease.keys)) == (b"a", [b"a"])
    assert not event.HasField("prev_kv")


def test_a_deep_transaction_is_refused_before_its_copies_fill_the_memory():
    request = build.txn_request([], [build.put_request(b"a", bytes(2_000_000))])
    for _ in range(40):
        request = build.txn_request([], [request])

    with pytest.raises(TooManyOps):
        list(SPACE.add_to_txn_steps(request))


def test_the_levels_of_a_transaction_are_limited():
    request = build.txn_request([], [build.put_request(b"a", b"")])
    for _ in range(LEVELS_MAX - 1):
        request = build.txn_request([], [request])
    list(SPACE.add_to_txn_steps(request))

    with pytest.raises(TooManyOps):
        list(SPACE.add_to_txn_steps(build.txn_request([], [request])))


def test_a_malformed_nested_transaction_is_refused():
    with pytest.raises(EtcdError, match="error unmarshalling request"):
        list(SPACE.add_to_txn_steps(rpc.TxnRequest(success=[rpc.RequestOp(request_txn=b"\xff")])))
