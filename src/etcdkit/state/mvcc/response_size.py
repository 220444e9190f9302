"""Measures a response without building it: it reads the values in slices, and drops them.

The size is that of the KeyValues. Two cases are estimates. A sorted range with a limit is measured by its first keys,
which may not be the selected ones. And each operation of a transaction is measured on the state before it.
"""

from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import Steps, size_of
from etcdkit.state.mvcc.range_query import RangeQuery, has_filters
from etcdkit.state.mvcc.read_view import ReadView
from etcdkit.state.mvcc.txn import choose_steps, count_values_max
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, PUT, RANGE, Op, TxnPlan


def list_ranges(ops: list[Op]) -> list[RangeRequest]:
    """Return a range for each operation that returns KeyValues. Equal ranges share their bytes, so they count once."""
    ranges: dict[bytes, RangeRequest] = {}
    for op in ops:
        if op.kind in (RANGE, PUT, DELETE_RANGE) and count_values_max(op):
            request = op.request
            if op.kind != RANGE:
                request = RangeRequest(key=request.key, range_end=b"" if op.kind == PUT else request.range_end)
            ranges[request.SerializeToString()] = request
    return list(ranges.values())


def choose_ranges_steps(view: ReadView, plan: TxnPlan) -> Steps[list[RangeRequest]]:
    """Return `list_ranges` of the operations that the transaction would execute now."""
    return list_ranges((yield from choose_steps(view, plan)))


def measure_steps(view: ReadView, request: RangeRequest, enough_bytes: int) -> Steps[int]:
    """Return the size of a range's response; stop once it is above `enough_bytes`. Raise Compacted or FutureRev."""
    query, revision = RangeQuery(request), view.revision_of(request)
    size = count = 0
    for keys in view.walk_keys(request.key, request.range_end, revision, view.slice_kvs):
        if has_filters(request):
            keys = [state.key for state in query.filter((yield from view.states_steps(keys, revision, True)))]
        keys = view.keyspace.index.find_existing(keys, revision, query.limit - count if query.limit else len(keys))
        count += len(keys)
        if query.keys_only and not query.needs_values:  # a sort by value holds the values, too
            size += size_of(keys)
        else:
            for kvs in view.read_slices(view.keyspace.index.find_records(keys, revision), revision):
                size += size_of(kvs)
                if size > enough_bytes:
                    return size
                yield
        if size > enough_bytes or 0 < query.limit == count:
            break
        yield
    return size
