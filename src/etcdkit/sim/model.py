"""A key-value store as simple as possible, a dict and a counter: the reference for every answer.

revision   grows by one with each request that changes anything
history    the state at each revision, for reads of the past
"""

from __future__ import annotations

from typing import Final

from etcdkit.sim.auth_model import AuthModel
from etcdkit.sim.requests import (
    ALL_KEYS,
    MOD_REVISION,
    VERSION,
    AlarmCall,
    AuthChange,
    Compact,
    Compare,
    Delete,
    Item,
    LeaseGrant,
    LeaseRevoke,
    Login,
    Put,
    Range,
    Request,
    Response,
    Txn,
    V2Call,
)

# The shortest TTL that a server grants with the default election timeout.
TTL_SECONDS_MIN: Final = 2

Change = tuple[bytes, bytes | None]  # key and new value; None: deleted


class Model:
    """See the top of the file."""

    def __init__(self) -> None:
        self.revision = 1
        self.compacted = -1  # Reads below it are refused.
        self._keys: dict[bytes, Item] = {}
        self.leases: dict[int, set[bytes]] = {}  # lease -> its keys
        self._lease_of: dict[bytes, int] = {}
        self.is_full = False  # the alarm NOSPACE is raised
        self.auth = AuthModel()
        self.v2: dict[str, str] = {}  # keys of the v2 API; no directories
        self._v2_expires: dict[str, int] = {}  # key -> time at which it expires, in ns; 0: never
        self.history: list[dict[bytes, Item]] = [{}, {}]  # Invariant: history[r] is the state at revision r.
        self.changes: list[list[Change]] = [[], []]  # Invariant: changes[r] is what revision r changed, in order.
        self._pending: list[Change] = []  # changes of the current request

    def apply(self, request: Request, login: Login = (b"", 0)) -> Response:
        """Carry out a request at the newest revision; return the answer that its client must get."""
        if self.is_full and isinstance(request, Put | LeaseGrant | Txn):
            return ("error", "NoSpace")  # each transaction of a client has a put
        refusal = self._check_keys(request, login)
        if refusal:
            return ("error", refusal)
        if isinstance(request, AlarmCall):
            self.is_full = request.is_raised
            return ("ok",)
        if isinstance(request, AuthChange):
            error = self.auth.change(request, login)
            return ("error", error) if error else ("ok",)
        if isinstance(request, Compact):
            return self._compact(request.revision)
        if isinstance(request, V2Call):
            return self._run_v2(request)
        if isinstance(request, LeaseGrant):
            return self._grant(request)
        if isinstance(request, LeaseRevoke):
            response = self._revoke(request.lease)
        elif isinstance(request, Txn):
            response = self._run_txn(request)
        else:
            assert isinstance(request, Put | Delete | Range)
            response = self._run(request)
        if self._pending:
            self.revision += 1
            self.history.append(dict(self._keys))
            self.changes.append(self._pending)
            self._pending = []
        return response

    def items(self) -> tuple[Item, ...]:
        """Return everything as it is now."""
        return read_items(self._keys, ALL_KEYS, ALL_KEYS)

    # -- inside

    def _check_keys(self, request: Request, login: Login) -> str:
        """Return why the user may not do this, or an empty text."""
        if isinstance(request, Txn):
            uses = [compare.key for compare in request.compares]
            uses += [key for op in request.success + request.failure for key in _keys_of(op)]
            return self.auth.check(login, uses)
        if isinstance(request, Put | Delete):
            error = self.auth.check(login, _keys_of(request))
            if error or isinstance(request, Delete) or not request.lease:
                return error
            return self._check_lease(request.lease, login)
        return self._check_lease(request.lease, login) if isinstance(request, LeaseRevoke) else ""

    def _check_lease(self, lease: int, login: Login) -> str:
        """Using a lease can delete its keys."""
        return "" if self.auth.is_root(login) else self.auth.check(login, sorted(self.leases.get(lease, ())))

    def _grant(self, request: LeaseGrant) -> Response:
        if request.lease in self.leases:
            return ("error", "LeaseExist")
        self.leases[request.lease] = set()
        return ("granted", max(request.ttl, TTL_SECONDS_MIN))

    def _revoke(self, lease: int) -> Response:
        if lease not in self.leases:
            return ("error", "LeaseNotFound")
        for key in sorted(self.leases[lease]):
            self._remove(key)
        del self.leases[lease]
        return ("ok",)

    def _remove(self, key: bytes) -> None:
        del self._keys[key]
        self._detach(key)
        self._pending.append((key, None))

    def _detach(self, key: bytes) -> None:
        lease = self._lease_of.pop(key, 0)
        if lease:
            self.leases[lease].discard(key)

    def _compact(self, revision: int) -> Response:
        if revision <= self.compacted:
            return ("error", "Compacted")
        if revision > self.revision:
            return ("error", "FutureRev")
        self.compacted = revision
        return ("ok",)

    def _run_v2(self, request: V2Call) -> Response:
        """Error codes are those of the v2 API: 100 key not found, 101 compare failed."""
        if request.method == "SYNC":
            self.v2 = {key: value for key, value in self.v2.items() if not 0 < self._v2_expires[key] <= request.time_ns}
            return ("ok",)
        before = self.v2.get(request.key)
        if request.method == "PUT" and not request.previous:
            self._put_v2(request)
            return ("v2", "set", request.value, before)
        if before is None:
            return ("v2 error", 100)
        if request.method == "QGET":
            return ("v2", "get", before, None)
        if request.method == "DELETE":
            del self.v2[request.key]
            return ("v2", "delete", None, before)
        if before != request.previous:
            return ("v2 error", 101)
        self._put_v2(request)
        return ("v2", "compareAndSwap", request.value, before)

    def _put_v2(self, request: V2Call) -> None:
        self.v2[request.key], self._v2_expires[request.key] = request.value, request.time_ns

    def _run_txn(self, txn: Txn) -> Response:
        is_true = all([self._holds(compare) for compare in txn.compares])
        responses = [self._run(op) for op in (txn.success if is_true else txn.failure)]
        return ("txn", is_true, tuple(responses))

    def _holds(self, compare: Compare) -> bool:
        item = self._keys.get(compare.key)
        if compare.target == VERSION:
            return (item[4] if item else 0) == compare.operand
        if compare.target == MOD_REVISION:
            return (item[3] if item else 0) == compare.operand
        # A compare of the value is false if the key does not exist, as in etcd.
        return item is not None and item[1] == compare.operand

    def _run(self, request: Put | Delete | Range) -> Response:
        if isinstance(request, Put):
            return self._put(request)
        if isinstance(request, Delete):
            doomed = [item[0] for item in read_items(self._keys, request.key, request.end)]
            for key in doomed:
                self._remove(key)
            return ("deleted", len(doomed))
        return ("found", read_items(self._keys, request.key, request.end))

    def _put(self, request: Put) -> Response:
        key, value = request.key, request.value
        if request.lease and request.lease not in self.leases:
            return ("error", "LeaseNotFound")
        self._detach(key)
        if request.lease:
            self.leases[request.lease].add(key)
            self._lease_of[key] = request.lease
        revision = self.revision + 1
        old = self._keys.get(key)
        created, version = (old[2], old[4] + 1) if old else (revision, 1)
        self._keys[key] = (key, value, created, revision, version)
        self._pending.append((key, value))
        return ("ok",)


def _keys_of(request: Put | Delete | Range) -> list[bytes]:
    """Return the keys whose permission a request needs; an empty one stands for a range."""
    return [b"" if not isinstance(request, Put) and request.end else request.key]


def read_items(state: dict[bytes, Item], key: bytes, end: bytes) -> tuple[Item, ...]:
    """Return the items of a range, sorted: one key, or [key, end), where ALL_KEYS as the end is no end."""
    if not end:
        return (state[key],) if key in state else ()
    return tuple([state[name] for name in sorted(state) if name >= key and (end == ALL_KEYS or name < end)])
