"""Applies log entries to the state. All entries pass through this module.

    entry  ->  corrupt guard  ->  space guard  ->  permissions  ->  kv, lease, alarm, users, v2     ->  result
                                                                    then: consistent index moves, once

Rules
  * Same entries, same state, on every member: nothing local (size, clock, load) changes what an entry writes.
  * A client's mistake is a result (an EtcdError), the same one on every member. Any other exception stops the member:
    to continue would let members diverge.
  * If an entry is at or below the backend's consistent index, the backend has its effects already: it is applied again
    only to the v2 store and the membership, which are in memory.
  * An effect and the consistent index that counts it reach the disk in one transaction (etcd issue 13766).
  * An entry that reads or deletes many keys takes several calls. Before the last one it writes nothing to the backend,
    and the consistent index does not count it: a crash, or a leader's snapshot, may come in between.
  * Their further slices, and compactions, wait while the events of a large revision are encoded. Otherwise watchers
    that are up to date could lose previous values, or be canceled.
  * Streams that lose their permission end before the next entry is applied.
  * A rebuild applies the entries of days within seconds. So each compaction ends before the next entry, as it did then.

Upstream: server/etcdserver/apply.go.
"""

import time
from collections.abc import Callable
from typing import Any

from etcdkit.base.errors import Corrupt, EtcdError, NoSpace
from etcdkit.base.invariant import InvariantError
from etcdkit.base.loop.tracebacks import without_frames
from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ENTRY_NORMAL, Entry, Snapshot
from etcdkit.state.alarm import CORRUPT, NOSPACE, AlarmStore
from etcdkit.state.apply.membership import ApplyToRaft, apply_change_entry
from etcdkit.state.apply.membership import apply_request as apply_membership_request
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.apply.v2_requests import apply_request as apply_v2_request
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.members import ClusterMembership, MembershipChange
from etcdkit.state.mvcc import txn_plan
from etcdkit.state.mvcc.answer import Answer, Steps
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.state.request.proposal import Proposal, decode_entry_data
from etcdkit.state.request.size_estimate import txn_cost
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import read_request
from etcdkit.state.v2store.user_content import AUTH_NAMESPACE
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets, meta

type Result = Answer | EtcdError

_KV_KINDS = (
    kinds.PUT,
    kinds.RANGE,
    kinds.DELETE_RANGE,
    kinds.TXN,
    kinds.COMPACTION,
    kinds.LEASE_GRANT,
    kinds.LEASE_REVOKE,
)

# These can take access away. A grant can replace a wider permission.
_WITHDRAWING_KINDS = (
    kinds.AUTH_ENABLE,
    kinds.AUTH_USER_DELETE,
    kinds.AUTH_USER_CHANGE_PASSWORD,
    kinds.AUTH_USER_REVOKE_ROLE,
    kinds.AUTH_ROLE_DELETE,
    kinds.AUTH_ROLE_GRANT_PERMISSION,
    kinds.AUTH_ROLE_REVOKE_PERMISSION,
)


class _Unfinished:
    """An entry that takes several calls."""

    __slots__ = ("index", "request_id", "is_awaited", "steps")

    def __init__(self, index: int, request_id: int, is_awaited: bool, steps: Steps[Answer]) -> None:
        self.index = index
        self.request_id = request_id
        self.is_awaited = is_awaited
        self.steps = steps


class Applier:
    """Applies entries in order. The raft node passes configuration changes, with raft's function to apply them."""

    def __init__(
        self,
        *,
        store: Store,
        lessor: Lessor,
        alarms: AlarmStore,
        membership: ClusterMembership,
        v2store: V2Store,
        backend: BucketStore,
        auth: AuthStore | None = None,
        wall_ns: Callable[[], int] = time.time_ns,
        is_awaited: Callable[[int], bool] | None = None,
    ) -> None:
        """Without `auth` there are no tokens, so no client can log in. `wall_ns`: the clock for times in v2 nodes.

        `is_awaited`: whether a client waits for the answer to a request id. If not, a transaction or a deletion in
        slices builds no response.
        """
        self._store = store
        self._lessor = lessor
        self._alarms = alarms
        self._membership = membership
        self._v2store = v2store
        self._wall_ns = wall_ns
        self._backend = backend
        self.auth = AuthStore(backend) if auth is None else auth
        self.permissions = Permissions(self.auth, lessor)
        self._consistent_index = backend.consistent_index  # Invariant: never goes back.
        self._term = backend.term
        # For metrics: the kind of the last entry (0: it had no request), and the method if it was a v2 request.
        self.applied_kind = 0
        self.applied_method = ""
        self._unfinished: _Unfinished | None = None
        self.is_awaited: Callable[[int], bool] = is_awaited or _is_always_awaited
        self._is_paused: Callable[[], bool] = lambda: False
        self.on_restored: Callable[[], None] = lambda: None
        self.rebuild_index = 0  # the entries up to here rebuild a lost store
        self.guarded = False  # an alarm is raised, or authentication is on: every request passes the guards
        self._is_corrupt = self._is_full = False  # the alarms
        self._refresh_guards()

    def pause_slices_while(self, is_paused: Callable[[], bool]) -> None:
        """`is_paused`: whether the events of a large revision are being encoded."""
        self._is_paused = is_paused

    def restored(self, snapshot: Snapshot) -> None:
        """All other parts have the state of `snapshot`: continue after it."""
        self._unfinished = None
        backend = self._backend
        if backend.consistent_index < snapshot.index:  # the entries in between changed nothing in the database
            backend.end_entry(snapshot.index, snapshot.term)
        self._consistent_index = backend.consistent_index
        self._term = snapshot.term
        self.auth.recover()
        self._refresh_guards()
        self.auth.open_streams.review()
        self.on_restored()

    @property
    def consistent_index(self) -> int:
        return self._consistent_index

    @property
    def term(self) -> int:
        """Term of the last applied entry. Clients get this one: Patroni detects a stale member by its lower term."""
        return self._term

    @property
    def unfinished_index(self) -> int:
        """Index of the entry that needs more calls of `apply_entry`; 0 if there is none."""
        return 0 if self._unfinished is None else self._unfinished.index

    def apply_entry(self, entry: Entry) -> tuple[int, Result | None] | None:
        """Apply one normal entry; return its request id (0: none) and the result for its proposer.

        None: it is not finished. Call again with the same entry, in another turn, before any other entry.
        """
        if self._unfinished is not None:
            return self._resume(self._unfinished, entry)
        index = entry.index
        if index <= self.rebuild_index and not self._store.compact_step():
            return None
        self._term = entry.term
        is_new = index > self._consistent_index
        proposal = entry.request
        entry.request = None  # the log in memory keeps the entry for a long time, and needs its bytes only
        if not isinstance(proposal, Proposal):
            if entry.type != ENTRY_NORMAL:
                raise InvariantError(f"entry {index} of type {entry.type} is no normal entry")
            if not entry.data:  # a leader's first entry of its term
                if is_new:
                    self._finish(index, entry.term)
                self.applied_kind = 0
                return 0, None
            proposal = decode_entry_data(entry.data)
            if proposal.kind == kinds.TXN:
                proposal.request = txn_plan.read_request(proposal.request)
            elif proposal.kind == kinds.V2:
                proposal.request = read_request(proposal.request)
        result: Result | None = None
        self.applied_kind = proposal.kind
        if proposal.kind == kinds.V2:
            self.applied_method = proposal.request.method
            self._v2store.now_ns = self._wall_ns()
            outcome = apply_v2_request(self._v2store, self._membership, proposal.request, mirror=is_new)
            result = V2Answer(self._store.current_revision, outcome)
            if proposal.request.path.startswith(AUTH_NAMESPACE) and self.applied_method != "QGET":
                self.auth.open_streams.review()
        elif proposal.kind in kinds.MEMBERSHIP_KINDS:
            apply_membership_request(self._membership, proposal.kind, proposal.request, mirror=is_new)
            result = Answer(self._store.current_revision, b"")
        elif is_new:
            try:
                if proposal.kind == kinds.PUT and not self.guarded:  # most entries are of this kind: one call less
                    result = self._store.apply_put(proposal.request)
                else:
                    result = self._dispatch(proposal.kind, proposal.request, proposal.auth_info, index)
                    if result is None:
                        return self._run_slice(self._begin(index, proposal), entry)
            except EtcdError as error:
                result = without_frames(error)
        if is_new:
            self._consistent_index = index
            self._backend.end_entry(index, entry.term)
        return proposal.request_id, result

    def _begin(self, index: int, proposal: Proposal) -> _Unfinished:
        is_awaited = True
        if proposal.kind == kinds.LEASE_REVOKE:
            steps = self._lessor.revoke_steps(proposal.request.ID)
        elif proposal.kind == kinds.DELETE_RANGE:
            is_awaited = not proposal.request.prev_kv or self.is_awaited(proposal.request_id)
            steps = self._store.delete_range_steps(proposal.request, is_awaited=is_awaited)
        elif proposal.kind == kinds.COMPACTION:
            steps = self._store.compaction_steps(proposal.request)
        else:
            is_awaited = self.is_awaited(proposal.request_id)
            steps = self._txn_steps(proposal.request, proposal.auth_info, is_awaited)
        self._unfinished = _Unfinished(index, proposal.request_id, is_awaited, steps)
        return self._unfinished

    def _txn_steps(self, plan: txn_plan.TxnPlan, auth_info: AuthInfo, is_awaited: bool) -> Steps[Answer]:
        if not plan.is_flat:
            yield from txn_plan.walk_steps(plan)
            self._check_guards(kinds.TXN, plan)
            if self.auth.is_enabled:
                yield from self.permissions.txn_steps(plan, auth_info)
        return (yield from self._store.txn_steps(plan, is_awaited=is_awaited))

    def _resume(self, unfinished: _Unfinished, entry: Entry) -> tuple[int, Result | None] | None:
        """Run the next slice of an entry, unless it must wait."""
        if entry.index != unfinished.index:
            raise InvariantError(f"entry {entry.index} is to be applied while {unfinished.index} is not finished")
        return None if self._is_paused() else self._run_slice(unfinished, entry)

    def _run_slice(self, unfinished: _Unfinished, entry: Entry) -> tuple[int, Result | None] | None:
        self._term = self._backend.term  # of the last entry that is applied
        result: Result | None = None
        try:
            next(unfinished.steps)
            return None
        except StopIteration as stop:
            if unfinished.is_awaited:
                result = stop.value
        except EtcdError as error:
            result = without_frames(error)
        self._unfinished = None
        self._term = entry.term
        self._finish(entry.index, entry.term)
        self._lessor.on_write_ended()
        return unfinished.request_id, result

    def apply_conf_change(self, entry: Entry, apply_to_raft: ApplyToRaft) -> MembershipChange:
        """Apply a configuration change to raft, then to the membership; or refuse it for both."""
        if entry.type != ENTRY_CONF_CHANGE:
            raise InvariantError(f"entry {entry.index} of type {entry.type} is no configuration change that etcd makes")
        self._term = entry.term
        is_new = entry.index > self._consistent_index
        result = apply_change_entry(self._membership, entry, apply_to_raft, mirror=is_new)
        if is_new:
            if result.error is None:
                self._backend.put(buckets.META, meta.CONF_STATE, meta.encode_conf_state(result.conf_state))
            self._finish(entry.index, entry.term)
        return result

    def _finish(self, index: int, term: int) -> None:
        self._consistent_index = index
        self._backend.end_entry(index, term)

    # -- dispatch

    def _dispatch(self, kind: int, request: Any, auth_info: AuthInfo, index: int) -> Result | None:
        """Apply a request and return its result; None if it must be applied in slices."""
        if kind == kinds.TXN and not request.is_flat:
            return None  # it may be long, so its guards run in slices, too
        if self.guarded:
            self._check_guards(kind, request)
            if self.auth.is_enabled:
                self.permissions.check_request(kind, request, auth_info)
        if kind == kinds.PUT:
            return self._store.apply_put(request)
        if kind == kinds.TXN:
            return self._store.apply_small_txn(request)
        if kind == kinds.DELETE_RANGE:
            return None if request.range_end else self._store.apply_delete_range(request)
        if kind == kinds.LEASE_GRANT:
            return self._lessor.apply_grant(request)
        if kind == kinds.LEASE_REVOKE:
            return None
        if kind == kinds.LEASE_CHECKPOINT:
            return self._lessor.apply_checkpoint(request)
        if kind == kinds.COMPACTION:
            # In a later turn: first the watchers get the changes of this one.
            return None if self._store.is_watched else self._store.apply_compaction(request)
        if kind == kinds.ALARM:
            return self._apply_alarm(request)
        if kind == kinds.RANGE:
            return self._store.range(request)
        if kinds.AUTH_ENABLE <= kind <= kinds.AUTH_ROLE_REVOKE_PERMISSION:
            return self._apply_auth(kind, request, auth_info, index)
        raise InvariantError(f"a request of kind {kind} reached apply, which knows no such kind")

    def _apply_auth(self, kind: int, request: Any, auth_info: AuthInfo, index: int) -> Answer:
        body = self.auth.apply(kind, request, auth_info, index)
        self._refresh_guards()
        if kind in _WITHDRAWING_KINDS:
            self.auth.open_streams.review()
        return Answer(self._store.current_revision, body)

    def _check_guards(self, kind: int, request: Any) -> None:
        if self._is_corrupt and kind in _KV_KINDS:
            raise Corrupt
        if not self._is_full:
            return
        if kind in (kinds.PUT, kinds.LEASE_GRANT) or (kind == kinds.TXN and txn_cost(request) > 0):
            raise NoSpace

    # -- alarms

    def _apply_alarm(self, request: rpc_pb2.AlarmRequest) -> Answer:
        response = rpc_pb2.AlarmResponse()
        if request.action == rpc_pb2.AlarmRequest.GET:
            response.alarms.extend(self._alarms.list_alarms(request.alarm))
        elif request.action == rpc_pb2.AlarmRequest.ACTIVATE:
            if request.alarm != rpc_pb2.NONE:
                self._alarms.activate(request.memberID, request.alarm)
                response.alarms.add(memberID=request.memberID, alarm=request.alarm)
        elif request.action == rpc_pb2.AlarmRequest.DEACTIVATE:
            if self._alarms.deactivate(request.memberID, request.alarm):
                response.alarms.add(memberID=request.memberID, alarm=request.alarm)
        self._refresh_guards()
        return Answer(self._store.current_revision, response.SerializeToString())

    def _refresh_guards(self) -> None:
        self._is_corrupt, self._is_full = self._alarms.is_raised(CORRUPT), self._alarms.is_raised(NOSPACE)
        self.guarded = self.auth.is_enabled or self._is_corrupt or self._is_full


def _is_always_awaited(request_id: int) -> bool:
    """The default of `is_awaited`."""
    return True
