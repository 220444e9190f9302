"""Permission checks: which keys a request reads and writes, and whether its user may do so.

    Put            write key; with prev_kv read it; with a lease, use that lease
    DeleteRange    write range; with prev_kv read it
    Range          read range
    Txn            all of it, in both branches and in nested transactions, also what will not run; compares read
    LeaseRevoke    use the lease

Using a lease can delete the keys of other users: a user other than root needs write permission for all its keys.

Ranges are checked as the client sent them. Upstream: etcdserver/apply_auth.go.
"""

from typing import Any, Final

from etcdkit.base.errors import PermissionDenied
from etcdkit.pb import rpc_pb2
from etcdkit.state.auth.grants import Ranges
from etcdkit.state.auth.store import AuthStore
from etcdkit.state.lease.lease import FEW_KEYS, Lease
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.mvcc import txn_plan
from etcdkit.state.mvcc.answer import Steps, run_steps
from etcdkit.state.mvcc.txn_plan import TxnPlan, walk_steps
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo


class Permissions:
    """Checks requests about keys. Other requests are checked elsewhere, or not at all."""

    def __init__(self, auth: AuthStore, lessor: Lessor) -> None:
        self.auth = auth
        self._lessor = lessor

    def check_request(self, kind: int, request: Any, auth_info: AuthInfo) -> None:
        """Raise UserEmpty, AuthOldRevision or PermissionDenied."""
        if kind == kinds.PUT:
            self._check_put(request, auth_info, None)
        elif kind == kinds.RANGE:
            self.auth.check_read(auth_info, request.key, request.range_end)
        elif kind == kinds.DELETE_RANGE:
            self._check_delete(request, auth_info)
        elif kind == kinds.TXN and request.is_flat:
            self._check_level(request, auth_info, set())
        elif kind == kinds.TXN:
            run_steps(self.txn_steps(request, auth_info))
        elif kind == kinds.LEASE_REVOKE:
            self.check_lease_use(request.ID, auth_info)

    def _check_put(self, request: rpc_pb2.PutRequest, auth_info: AuthInfo, leases: set[int] | None) -> None:
        """`leases`: those that were checked for this transaction. Each may have many keys."""
        key = request.key
        self.auth.check_write(auth_info, key, b"")
        if request.lease and not (leases and request.lease in leases):
            self.check_lease_use(request.lease, auth_info)
            if leases is not None:
                leases.add(request.lease)
        if request.prev_kv:
            self.auth.check_read(auth_info, key, b"")

    def _check_delete(self, request: rpc_pb2.DeleteRangeRequest, auth_info: AuthInfo) -> None:
        self.auth.check_write(auth_info, request.key, request.range_end)
        if request.prev_kv:
            self.auth.check_read(auth_info, request.key, request.range_end)

    def txn_steps(self, plan: TxnPlan, auth_info: AuthInfo) -> Steps[None]:
        """Check a transaction in slices. Nested levels are parsed here if necessary."""
        leases: set[int] = set()
        return walk_steps(plan, lambda level: self._check_level(level, auth_info, leases))

    def _check_level(self, level: TxnPlan, auth_info: AuthInfo, leases: set[int]) -> None:
        for compare in level.compares:
            self.auth.check_read(auth_info, compare.key, compare.range_end)
        for op in level.success + level.failure:
            if op.kind == txn_plan.PUT:
                self._check_put(op.request, auth_info, leases)
            elif op.kind in _KINDS:
                self.check_request(_KINDS[op.kind], op.request, auth_info)

    # -- leases

    def check_lease_use(self, lease_id: int, auth_info: AuthInfo) -> None:
        """Raise as `check_request` if the caller may not write all keys of a lease. A missing lease has none."""
        auth = self.auth
        if auth.is_enabled and not auth.is_admin(auth_info):
            lease = self._lessor.find(lease_id)
            if lease is not None and lease.keys:
                _check_lease_keys(lease, auth.grants_of(auth_info).writable)

    def check_lease_view(self, lease_id: int, auth_info: AuthInfo) -> None:
        """Raise as `check_request` if the caller may not read, and so not see, all keys of a lease (CVE-2023-32082)."""
        auth = self.auth
        if auth.is_enabled and not auth.is_admin(auth_info):
            lease = self._lessor.find(lease_id)
            if lease is not None and lease.keys:
                _check_lease_keys(lease, auth.grants_of(auth_info).readable)

    def check_lease_list(self, auth_info: AuthInfo) -> None:
        """Raise as `check_request` if the caller may not read the keys of all leases, and so not list the leases."""
        auth = self.auth
        if auth.is_enabled and not auth.is_admin(auth_info):
            for lease in self._lessor:
                if lease.keys:
                    _check_lease_keys(lease, auth.grants_of(auth_info).readable)


def _check_lease_keys(lease: Lease, granted: Ranges) -> None:
    """Raise PermissionDenied unless all keys are granted. It looks at a few keys for each range that has some."""
    if len(lease.keys) <= FEW_KEYS:
        for key in lease.keys:
            if not granted.cover(key, b""):
                raise PermissionDenied
        return
    checked_until = b""
    while keys := lease.keys_from(checked_until):
        for key in keys:
            if key < checked_until:
                continue
            if not granted.cover(key, b""):
                raise PermissionDenied
            end = granted.end_after(key)
            if end is None:
                return
            checked_until = end


_KINDS: Final = {
    txn_plan.RANGE: kinds.RANGE,
    txn_plan.DELETE_RANGE: kinds.DELETE_RANGE,
}
