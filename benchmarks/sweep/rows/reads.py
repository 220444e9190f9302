"""Reads over gRPC."""

from functools import partial
from itertools import cycle, islice
from typing import Final

from benchmarks.sweep.calls import pairs_of
from benchmarks.sweep.row import Action, Case, Row, expect, repeated
from benchmarks.sweep.servers import Server, filled
from benchmarks.sweep.shapes import STORED, Pair, prefix_end
from etcdkit.pb import rpc_pb2 as pb

KEYS: Final = 1_000
GETS: Final = 300
LISTS: Final = 3
PAGE: Final = 500
TXN_OPERATIONS: Final = 100


def some_stored(case: Case, count: int) -> list[Pair]:
    return list(islice(cycle(case.stored), count))


def get(server: Server, case: Case, at_once: int = 1, serializable: bool = False, keys: int = GETS) -> Action:
    grpc, pairs = server.grpc(case), some_stored(case, keys) * (GETS // keys)
    requests = [pb.RangeRequest(key=key, serializable=serializable) for key, _ in pairs]

    def action() -> None:
        answers = grpc.call_all("KV/Range", requests, at_once)
        expect("values", pairs_of(kv for answer in answers for kv in pb.RangeResponse.FromString(answer).kvs), pairs)

    return action


def _list(server: Server, case: Case, expected: list[Pair], **fields: object) -> Action:
    grpc = server.grpc(case)
    return repeated(LISTS, lambda: expect("keys", pairs_of(grpc.range(STORED, **fields).kvs), expected))


def whole(server: Server, case: Case) -> Action:
    return _list(server, case, sorted(case.stored))


def keys_only(server: Server, case: Case) -> Action:
    return _list(server, case, sorted((key, b"") for key, _ in case.stored), keys_only=True)


def reverse(server: Server, case: Case) -> Action:
    return _list(server, case, sorted(case.stored, reverse=True), sort_order=pb.RangeRequest.DESCEND)


def _half(case: Case) -> tuple[int, int]:
    """Return a revision at which about half of the keys were written, and their number."""
    txns = case.size // case.shape.txn_puts // 2 + 1
    return txns + 1, txns * case.shape.txn_puts


def in_the_past(server: Server, case: Case) -> Action:
    revision, count = _half(case)
    return _list(server, case, sorted(case.stored[:count]), revision=revision)


def filtered(server: Server, case: Case) -> Action:
    revision, count = _half(case)
    return _list(server, case, sorted(case.stored[count:]), min_mod_revision=revision + 1)


def sorted_by(server: Server, case: Case, target: str, order: str, limit: int = 0) -> Action:
    """Compares only the sorted field, since equal ones may come in any order."""
    grpc, field = server.grpc(case), {"VALUE": "value", "MOD": "mod_revision"}[target]
    expected = sorted((getattr(kv, field) for kv in grpc.range(STORED).kvs), reverse=order == "DESCEND")

    def action() -> None:
        for _ in range(LISTS):
            answer = grpc.range(STORED, sort_target=target, sort_order=order, limit=limit)
            expect("order", [getattr(kv, field) for kv in answer.kvs], expected[: limit or None])

    return action


def count(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    return repeated(30, lambda: grpc.expect_count(STORED, case.size))


def pages(server: Server, case: Case) -> Action:
    grpc, expected = server.grpc(case), sorted(case.stored)

    def action() -> None:
        found: list[Pair] = []
        while len(found) < case.size:
            start = found[-1][0] + b"\0" if found else STORED
            request = pb.RangeRequest(key=start, range_end=prefix_end(STORED), limit=PAGE)
            page = pairs_of(pb.RangeResponse.FromString(grpc.call("KV/Range", request)).kvs)
            expect("page", page, expected[len(found) : len(found) + PAGE])
            found += page

    return action


def txn_gets(server: Server, case: Case) -> Action:
    grpc, pairs = server.grpc(case), some_stored(case, TXN_OPERATIONS)
    request = pb.TxnRequest(
        compare=[pb.Compare(key=key, target=pb.Compare.VALUE, value=value) for key, value in pairs],
        success=[pb.RequestOp(request_range=pb.RangeRequest(key=key)) for key, _ in pairs],
    )

    def action() -> None:
        for _ in range(20):
            responses = grpc.txn(request).responses
            expect("values", pairs_of(kv for one in responses for kv in one.response_range.kvs), pairs)

    return action


def compare_range(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    compare = pb.Compare(key=STORED, range_end=prefix_end(STORED), target=pb.Compare.VERSION, version=1)
    request = pb.TxnRequest(compare=[compare])
    return repeated(LISTS, lambda: expect("outcome", grpc.txn(request).succeeded, True))


ROWS: Final = (
    Row("grpc-get", KEYS, "keys", filled, get),
    Row("grpc-get-serializable", KEYS, "keys", filled, partial(get, serializable=True)),
    Row("grpc-get-concurrent", KEYS, "keys", filled, partial(get, at_once=50)),
    Row("grpc-range", KEYS, "keys", filled, whole),
    Row("grpc-range-pages", KEYS, "keys", filled, pages),
    Row("grpc-range-keys-only", KEYS, "keys", filled, keys_only),
    Row("grpc-range-keys-only-large", 500, "keys", filled, keys_only, has_large_values=True),
    Row("grpc-range-count", KEYS, "keys", filled, count),
    Row("grpc-range-reverse", KEYS, "keys", filled, reverse),
    Row("grpc-range-past", KEYS, "keys", filled, in_the_past),
    Row("grpc-range-filtered", KEYS, "keys", filled, filtered),
    Row("grpc-range-by-value", KEYS, "keys", filled, partial(sorted_by, target="VALUE", order="DESCEND"), is_sort=True),
    Row("grpc-range-by-mod", KEYS, "keys", filled, partial(sorted_by, target="MOD", order="ASCEND"), is_sort=True),
    Row("grpc-range-newest", KEYS, "keys", filled, partial(sorted_by, target="MOD", order="DESCEND", limit=10)),
    Row("grpc-txn-gets", KEYS, "keys", filled, txn_gets),
    Row("grpc-txn-compare-range", KEYS, "keys", filled, compare_range),
)
