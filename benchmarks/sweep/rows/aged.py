"""A store that has been in use: after many deletions without a compaction, and while the space guard works."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from itertools import batched, cycle, islice
from typing import Final

from benchmarks.access import OPEN, Access
from benchmarks.sweep.calls import WAIT_SECONDS_MAX, Grpc, pairs_of
from benchmarks.sweep.row import OURS, Action, Case, Cost, Row, expect, repeated
from benchmarks.sweep.rows import gateway, reads
from benchmarks.sweep.servers import Server, new_member
from benchmarks.sweep.shapes import STORED, Pair
from etcdkit import Client, Compacted, EtcdError
from etcdkit.pb import rpc_pb2 as pb

KEYS: Final = 100
DELETED_PER_KEY: Final = 9
QUEUE: Final = "queue"
JOBS: Final = 30
GUARDED_KEYS: Final = 200
REVISIONS_KEPT: Final = 1_000  # as by the guard
# The quota has room for the puts of somewhat more than two turns.
GUARDED_PUTS: Final = 1_200
QUOTA_RECORDS: Final = 3_000
RECORD_BYTES: Final = 200  # besides the value


def aged(case: Case) -> Server:
    """Return a member with `case.stored`, and many deleted keys between them. Its queue has as many finished jobs."""
    return case.lab.share(("aged", case.side, case.size), lambda: _new_aged(case))


@contextmanager
def _new_aged(case: Case) -> Iterator[Server]:
    gone = [(b"%s-%d" % (key, number), value) for key, value in case.stored for number in range(DELETED_PER_KEY)]
    jobs = [(b"%s/jobs/%019d-%024x" % (QUEUE.encode(), 1, number), value) for number, (_, value) in enumerate(gone)]
    with new_member(case) as server, closing(Grpc(server.address)) as grpc:
        grpc.fill([*case.stored, *gone, *jobs], case.shape.txn_puts)
        _delete(grpc, gone + jobs, case.shape.txn_puts)
        yield server


def _delete(grpc: Grpc, pairs: list[Pair], txn_deletions: int) -> None:
    deletions = (pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key)) for key, _ in pairs)
    for some in batched(deletions, txn_deletions, strict=False):
        grpc.txn(pb.TxnRequest(success=some))


def first(server: Server, case: Case) -> Action:
    grpc, expected = server.grpc(case), [min(case.stored)]
    return repeated(30, lambda: expect("first key", pairs_of(grpc.range(STORED, limit=1).kvs), expected))


def jobs(server: Server, case: Case) -> Action:
    """What a job of our client costs the member."""
    queue = case.stack.enter_context(Client(server.address, timeout=WAIT_SECONDS_MAX)).queue(QUEUE)

    def action() -> None:
        for _, value in case.shape.pairs(JOBS):
            queue.put(value)
            with queue.take(timeout=WAIT_SECONDS_MAX) as job:
                expect("job", job.value, value)

    return action


def guarded(case: Case) -> Server:
    """Return a member whose history has reached its quota. Upstream has no guard, so it keeps the usual quota."""
    return case.lab.remember(
        (case.row_name, case.side, case.size), lambda: case.stack.enter_context(_new_guarded(case))
    )


@contextmanager
def _new_guarded(case: Case) -> Iterator[Server]:
    small_quota = Access(flags=(f"--quota-backend-bytes={QUOTA_RECORDS * (case.size + RECORD_BYTES)}",))
    with new_member(case, small_quota if case.side == OURS else OPEN) as server:
        with closing(Grpc(server.address)) as grpc:
            while not _is_compacted(grpc):  # without a guard, the puts fail at the quota
                _overwrite(grpc, case)
        yield server


def _is_compacted(grpc: Grpc) -> bool:
    try:
        grpc.range(STORED, revision=1, count_only=True)
    except EtcdError as error:
        if error.text != Compacted.text:
            raise
        return True
    return False


def _overwrite(grpc: Grpc, case: Case) -> None:
    """Where no guard does it, the client compacts, as Kubernetes does."""
    pairs = replace(case.shape, value_bytes=case.size).pairs(GUARDED_KEYS)
    grpc.call_all("KV/Put", (pb.PutRequest(key=key, value=value) for key, value in islice(cycle(pairs), GUARDED_PUTS)))
    if case.side != OURS:
        grpc.call("KV/Compact", pb.CompactionRequest(revision=grpc.revision() - REVISIONS_KEPT, physical=True))
    grpc.expect_count(STORED, GUARDED_KEYS)


def overwrite(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    return lambda: _overwrite(grpc, case)


ROWS: Final = (
    Row("grpc-aged-range", KEYS, "keys", aged, reads.whole),
    Row("grpc-aged-range-first", KEYS, "keys", aged, first),
    Row("grpc-aged-range-count", KEYS, "keys", aged, reads.count),
    Row("json-aged-range", KEYS, "keys", aged, gateway.whole),
    Row("grpc-aged-jobs", KEYS, "keys", aged, jobs, Cost.WRITES),
    Row("grpc-guarded-put", 300, "bytes", guarded, overwrite, Cost.WRITES),
)
