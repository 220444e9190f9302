"""Writes over gRPC."""

from functools import partial
from typing import Final

from benchmarks.sweep.calls import pairs_of, put, read
from benchmarks.sweep.row import Action, Case, Cost, Row, expect
from benchmarks.sweep.rows.watches import open_watches
from benchmarks.sweep.servers import Server, filled, separate, writable
from benchmarks.sweep.shapes import STORED, Pair, prefix_end
from etcdkit.pb import rpc_pb2 as pb

LARGE_PUTS: Final = 10
NESTED_TXNS: Final = 20


def puts(server: Server, case: Case, at_once: int = 1) -> Action:
    grpc = server.grpc(case)
    requests = [pb.PutRequest(key=key, value=value) for key, value in case.fresh]

    def action() -> None:
        grpc.call_all("KV/Put", requests, at_once)
        grpc.expect_count(case.prefix, case.size)

    return action


def large_pairs(case: Case) -> list[Pair]:
    return [(key, case.shape.value(case.size)) for key, _ in case.shape.pairs(LARGE_PUTS, case.prefix)]


def large_puts(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    requests = [pb.PutRequest(key=key, value=value) for key, value in large_pairs(case)]

    def action() -> None:
        grpc.call_all("KV/Put", requests, 1)
        grpc.expect_count(case.prefix, LARGE_PUTS)

    return action


def updates(server: Server, case: Case) -> Action:
    """Each update compares the revision of the last one, as Kubernetes does."""
    grpc, key = server.grpc(case), case.prefix

    def action() -> None:
        revision = 0
        for _, value in case.fresh:
            compare = pb.Compare(key=key, target=pb.Compare.MOD, mod_revision=revision)
            get = pb.RequestOp(request_range=pb.RangeRequest(key=key))
            answer = grpc.txn(pb.TxnRequest(compare=[compare], success=[put(key, value)], failure=[get]))
            expect("outcome", answer.succeeded, True)
            revision = answer.header.revision

    return action


def txn_puts(server: Server, case: Case) -> Action:
    grpc, pairs = server.grpc(case), case.fresh

    def action() -> None:
        grpc.fill(pairs, case.shape.txn_puts)
        grpc.expect_count(case.prefix, case.size)

    return action


def nested(server: Server, case: Case) -> Action:
    grpc, pairs = server.grpc(case), case.fresh
    inner = [
        pb.TxnRequest(
            compare=[pb.Compare(key=key, target=pb.Compare.VERSION, result=pb.Compare.LESS, version=NESTED_TXNS)],
            success=[put(key, value)],
        )
        for key, value in pairs
    ]
    request = pb.TxnRequest(success=[pb.RequestOp(request_txn=one.SerializeToString()) for one in inner])

    def action() -> None:
        for _ in range(NESTED_TXNS):
            outcomes = [pb.TxnResponse.FromString(one.response_txn).succeeded for one in grpc.txn(request).responses]
            expect("outcomes", outcomes, [True] * case.size)

    return action


def deletes(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    grpc.fill(case.fresh, case.shape.txn_puts)
    requests = [pb.DeleteRangeRequest(key=key) for key, _ in case.fresh]

    def action() -> None:
        answers = grpc.call_all("KV/DeleteRange", requests)
        expect("deletions", sum(pb.DeleteRangeResponse.FromString(one).deleted for one in answers), case.size)

    return action


def delete_prefix(server: Server, case: Case) -> Action:
    grpc, expected = server.grpc(case), sorted(case.fresh)
    grpc.fill(case.fresh, case.shape.txn_puts)
    request = pb.DeleteRangeRequest(key=case.prefix, range_end=prefix_end(case.prefix), prev_kv=True)

    def action() -> None:
        answer = pb.DeleteRangeResponse.FromString(grpc.call("KV/DeleteRange", request))
        expect("deleted keys", pairs_of(answer.prev_kvs), expected)

    return action


def compact(server: Server, case: Case) -> Action:
    grpc, pairs = server.grpc(case), case.shape.pairs(case.size)
    grpc.fill(pairs, case.shape.txn_puts)
    revision = grpc.revision()

    def action() -> None:
        grpc.call("KV/Compact", pb.CompactionRequest(revision=revision, physical=True))
        with open_watches(grpc, [STORED], start_revision=revision - 1) as stream:
            expect("compacted revision", pb.WatchResponse.FromString(read(stream)).compact_revision, revision)

    return action


def defragment(server: Server, case: Case) -> Action:
    grpc, (key, value) = server.grpc(case), case.stored[-1]

    def action() -> None:
        grpc.call("Maintenance/Defragment", pb.DefragmentRequest())
        expect("value", pairs_of(grpc.range(key).kvs), [(key, value)])

    return action


ROWS: Final = (
    Row("grpc-put", 50, "puts", writable, puts, Cost.WRITES),
    Row("grpc-put-concurrent", 200, "puts", writable, partial(puts, at_once=50), Cost.WRITES),
    Row("grpc-put-large", 50_000, "bytes", writable, large_puts, Cost.WRITES),
    Row("grpc-txn-update", 50, "updates", writable, updates, Cost.WRITES),
    Row("grpc-txn-puts", 1_000, "keys", writable, txn_puts, Cost.WRITES),
    # At most 128 operations, also at the largest scale.
    Row("grpc-txn-nested", 10, "nested txns", writable, nested, Cost.WRITES),
    Row("grpc-delete", 200, "deletions", writable, deletes, Cost.WRITES),
    Row("grpc-delete-prefix", 1_000, "keys", writable, delete_prefix, Cost.WRITES),
    Row("grpc-delete-prefix-large", 100, "keys", writable, delete_prefix, Cost.WRITES, has_large_values=True),
    Row("grpc-compact", 1_000, "keys", separate, compact, Cost.WRITES),
    Row("grpc-defragment", 5_000, "keys", filled, defragment, Cost.WRITES),
)
