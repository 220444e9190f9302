"""Checks requests before they are proposed, as far as that needs no state.

Each check raises the EtcdError that the client gets. The order matters: etcd reports the first error.

A branch of a transaction may put a key once, and must not put a key that it deletes. Nested transactions are included;
the two branches of a nested one exclude each other, so the same key may be put in both.

Upstream: etcdserver/api/v3rpc/key.go.
"""

from collections.abc import Iterator
from itertools import chain
from typing import Final

from etcdkit.base.errors import (
    DuplicateKey,
    EmptyKey,
    InvalidSortOption,
    KeyNotFound,
    LeaseProvided,
    ValueProvided,
)
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from etcdkit.state.mvcc.answer import SLICE_KVS, Steps, run_steps
from etcdkit.state.mvcc.intervals import Intervals
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, PUT, RANGE, TXN, Op, TxnPlan, read_nested, read_request

SORT_ORDERS: Final = range(RangeRequest.NONE, RangeRequest.DESCEND + 1)
SORT_TARGETS: Final = range(RangeRequest.KEY, RangeRequest.VALUE + 1)


def check_range_request(request: RangeRequest, checks_order: bool = False) -> None:
    """Refuse a range without key, or with an unknown sort target; with `checks_order`, an unknown sort order too."""
    if not request.key:
        raise EmptyKey
    # In 3.5 an unknown order means unsorted, whatever the target. An unknown target with a known order makes 3.5.1
    # panic (etcd issue 13554); 3.6 refuses both.
    if checks_order and request.sort_order not in SORT_ORDERS:
        raise InvalidSortOption
    target: int = request.sort_target
    if target and target not in SORT_TARGETS and request.sort_order in SORT_ORDERS:
        raise InvalidSortOption


def check_put_request(request: PutRequest) -> None:
    """Refuse a put without key, or one that sets the value or lease that it asks to keep."""
    if not request.key:
        raise EmptyKey
    if request.ignore_value and request.value:
        raise ValueProvided
    if request.ignore_lease and request.lease:
        raise LeaseProvided


def check_delete_request(request: DeleteRangeRequest) -> None:
    """Refuse a delete without key."""
    if not request.key:
        raise EmptyKey


def check_txn_request(request: TxnRequest, max_ops: int, checks_order: bool = False) -> TxnPlan:
    """Refuse a transaction that is too large, has an invalid operation, or puts a key twice. Return it parsed."""
    plan = begin_txn_check(request, max_ops, checks_order)
    if not plan.is_flat:
        run_steps(check_nested_steps(plan, max_ops, checks_order))
    return plan


def begin_txn_check(request: TxnRequest, max_ops: int, checks_order: bool) -> TxnPlan:
    """Do the same if the transaction is flat. Otherwise parse its first level: `check_nested_steps` must follow."""
    plan = read_request(request, max_ops)
    if plan.is_flat:
        for op in _enter(plan, max_ops)[0]:
            _check_operation(op, checks_order)
        for ops in (plan.success, plan.failure):
            if len(ops) > 1:
                _Branch(ops).finish()
    return plan


def check_nested_steps(root: TxnPlan, max_ops: int, checks_order: bool) -> Steps[None]:
    """Check all levels, depth first as etcd does. Without recursion, because the client decides the depth."""
    stack: list[tuple[Iterator[Op], int]] = [_enter(root, max_ops)]
    work = 0
    while stack:
        if work >= SLICE_KVS:
            work = 0
            yield
        ops, budget = stack[-1]
        for op in ops:
            if op.kind == TXN:
                plan = read_nested(op.request, budget)
                op.request = plan
                stack.append(_enter(plan, budget))
                work += 1 + plan.size
                break
            _check_operation(op, checks_order)
        else:
            stack.pop()
    yield from _duplicate_steps(root.success)
    yield from _duplicate_steps(root.failure)


def _enter(plan: TxnPlan, budget: int) -> tuple[Iterator[Op], int]:
    """Check a level's compares; return its operations, and how many a nested level may have."""
    for compare in plan.compares:
        if not compare.key:
            raise EmptyKey
    return chain(plan.success, plan.failure), budget - max(len(plan.compares), len(plan.success), len(plan.failure))


def _check_operation(op: Op, checks_order: bool) -> None:
    if op.kind == PUT:
        check_put_request(op.request)
    elif op.kind == RANGE:
        check_range_request(op.request, checks_order)
    elif op.kind == DELETE_RANGE:
        check_delete_request(op.request)
    else:
        raise KeyNotFound


class _Branch:
    """The keys that a branch puts and deletes, while they are collected."""

    __slots__ = ("ops", "nested", "puts", "deletes", "waits")

    def __init__(self, ops: list[Op]) -> None:
        self.ops = ops
        self.nested = iter([op.request for op in ops if op.kind == TXN])
        self.puts: set[bytes] = set()
        self.deletes = Intervals()
        self.waits = False  # The branches of its next nested transaction are being collected.
        for op in ops:
            if op.kind == DELETE_RANGE:
                start = op.request.key
                # "\0" as an end is taken literally here, as etcd does: such a delete conflicts with nothing.
                self.deletes.add(start, op.request.range_end or start + b"\0")

    def absorb(self, then: _Branch, otherwise: _Branch) -> None:
        """Add both branches of a nested transaction, which exclude each other.

        Their puts conflict with deletes of this level and of earlier nested transactions, not of later ones.
        """
        for nested in (then, otherwise):
            self._check_untouched(nested.puts)
        for nested in (then, otherwise):
            self.puts |= nested.puts
            self.deletes.update(nested.deletes)

    def finish(self) -> None:
        """Add the branch's own puts, after everything nested."""
        keys = [op.request.key for op in self.ops if op.kind == PUT]
        own = set(keys)
        if len(own) < len(keys):
            raise DuplicateKey
        self._check_untouched(own)
        self.puts |= own

    def _check_untouched(self, keys: set[bytes]) -> None:
        """Raise DuplicateKey if the branch already puts or deletes one of the keys."""
        if not self.puts.isdisjoint(keys):
            raise DuplicateKey
        if len(self.deletes):
            for key in keys:
                if self.deletes.holds(key):
                    raise DuplicateKey


def _duplicate_steps(ops: list[Op]) -> Steps[None]:
    """Collect the keys of all branches bottom up, without recursion; raise DuplicateKey at the first conflict."""
    stack = [_Branch(ops)]
    finished: list[_Branch] = []  # Nested branches. Their parents, below them on the stack, take them.
    work = 0
    while stack:
        if work >= SLICE_KVS:
            work = 0
            yield
        branch = stack.pop()
        if branch.waits:
            otherwise, then = finished.pop(), finished.pop()
            branch.absorb(then, otherwise)
            work += len(branch.deletes) // 16  # they were sorted again
        plan = next(branch.nested, None)
        branch.waits = plan is not None
        if plan is None:
            branch.finish()
            finished.append(branch)
            work += 1 + len(branch.ops) + len(branch.puts) + len(branch.deletes)
        else:
            stack += [branch, _Branch(plan.failure), _Branch(plan.success)]
