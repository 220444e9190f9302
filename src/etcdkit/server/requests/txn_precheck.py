"""Refuses a writing transaction before its proposal, if upstream members would apply it although it fails here.

Two kinds of transactions split a mixed cluster:
  * Upstream 3.5 and 3.6 skip the outermost ranges of another member's transaction. So they do not notice a compacted or
    future revision, and apply the writes.
  * Older 3.5 members check no permissions in nested transactions, and none for a put's lease or previous value.

Rules
  * The check also runs if all members are etcdkit: an upstream member may join later, and replay the log.
  * A member catches up before it refuses. So a lagging follower refuses nothing that the cluster would accept.
  * The error is the one that applying would give. But a compare can change its outcome before the entry is applied. So
    beside upstream members, a bad revision also counts in the writing branch that is not chosen now.
  * A compaction, or a change of permissions, can still enter the log between the check and the transaction.

Our members all reject such a transaction when they apply it, as etcd 3.7 does, whatever --behave-as says. The price of
the check: a writing transaction that names a revision first waits for a ReadIndex round.

The check also refuses a transaction or a deletion whose response cannot fit into memory: see `response_limit`.
"""

from collections.abc import Awaitable, Callable

from etcdkit.base.errors import EtcdError
from etcdkit.server.requests.response_limit import ResponseLimit
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.mvcc.answer import SLICE_KVS, Steps, run_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.txn import returns_few_values
from etcdkit.state.mvcc.txn_plan import RANGE, TxnPlan
from etcdkit.state.request.auth_info import AuthInfo


class TxnPrecheck:
    """The order of use: `doubt_steps`; if that returns True, `wait_caught_up` and then `check_steps`."""

    def __init__(
        self,
        store: Store,
        permissions: Permissions,
        *,
        limit: ResponseLimit,
        wait_caught_up: Callable[[], Awaitable[object]],
        may_run_upstream: Callable[[], bool],
    ) -> None:
        self._store = store
        self._permissions = permissions
        self._limit = limit
        self.wait_caught_up = wait_caught_up
        self._may_run_upstream = may_run_upstream

    def is_flat_in_doubt(self, plan: TxnPlan, auth_info: AuthInfo | None) -> bool:
        """As `doubt_steps`, for a transaction without nesting. That is the usual kind, and needs no slices."""
        if auth_info is None:
            return bool(_list_read_revisions(plan)) or self.may_return_too_much(plan)
        return run_steps(self.doubt_steps(plan, auth_info))

    def may_return_too_much(self, plan: TxnPlan) -> bool:
        """Return whether a transaction without nesting needs the check because of its response."""
        return not _is_response_small(plan) and run_steps(self._limit.doubt_steps(plan))

    def doubt_steps(self, plan: TxnPlan, auth_info: AuthInfo | None) -> Steps[bool]:
        """Return whether the transaction needs the whole check. Usual ones do not, and are proposed at once."""
        if _list_read_revisions(plan):
            return True  # also if they exist here: this member may not have the last compaction yet
        try:
            yield from self._permission_steps(plan, auth_info)
        except EtcdError:
            return True
        if _is_response_small(plan):
            return False
        return (yield from self._limit.doubt_steps(plan))

    def check_steps(self, plan: TxnPlan, auth_info: AuthInfo | None) -> Steps[None]:
        """Raise EtcdError if the transaction must not be proposed."""
        yield from self._permission_steps(plan, auth_info)
        yield from self._store.check_txn_steps(plan)
        if self._may_run_upstream():
            view = self._store.open_view(SLICE_KVS)
            for revision in _list_read_revisions(plan):
                view.check_revision(revision)
        yield from self._limit.check_steps(plan)

    def _permission_steps(self, plan: TxnPlan, auth_info: AuthInfo | None) -> Steps[None]:
        # The service refuses an invalid token, with an error of its own.
        if auth_info is not None and auth_info.is_valid:
            yield from self._permissions.txn_steps(plan, auth_info)


def _is_response_small(plan: TxnPlan) -> bool:
    return returns_few_values(plan.success) and returns_few_values(plan.failure)


def _list_read_revisions(plan: TxnPlan) -> list[int]:
    """Return the revisions that outermost ranges name, in the branches that may write."""
    revisions: list[int] = []
    for branch in (plan.success, plan.failure):
        named = [op.request.revision for op in branch if op.kind == RANGE and op.request.revision]
        if named and any(op.kind != RANGE for op in branch):
            revisions += named
    return revisions
