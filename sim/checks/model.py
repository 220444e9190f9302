"""A key-value store as simple as possible, a dict and a counter: the reference for every answer.

revision   grows by one with each request that changes anything
history    the state at each revision, for reads of the past
"""

import operator
from collections.abc import Iterator
from typing import Final

from sim.checks.auth_model import AuthModel, Use
from sim.workloads.requests import (
    ALL_KEYS,
    CREATE_REVISION,
    LEASE,
    MOD_REVISION,
    READ,
    VALUE,
    VERSION,
    WRITE,
    AlarmCall,
    AuthChange,
    Compact,
    Compare,
    Delete,
    Item,
    LeaseGrant,
    LeaseRevoke,
    Login,
    Op,
    Put,
    Range,
    Request,
    Response,
    Txn,
    V2Call,
    describe_range,
)

# The shortest TTL that a server grants with the default election timeout.
TTL_SECONDS_MIN: Final = 2
# Where an item has the target of a compare or a sort.
_POSITIONS: Final = {"": 0, VALUE: 1, CREATE_REVISION: 2, MOD_REVISION: 3, VERSION: 4}
_RELATIONS: Final = {"=": operator.eq, "!=": operator.ne, "<": operator.lt, ">": operator.gt}

type Change = tuple[bytes, bytes | None]  # key and new value; None: deleted


class Model:
    """See the top of the file."""

    def __init__(self) -> None:
        self.revision = 1
        self.compacted = -1  # Reads below it are refused.
        self._keys: dict[bytes, Item] = {}
        self.leases: dict[int, set[bytes]] = {}  # lease -> its keys
        self._lease_of: dict[bytes, int] = {}
        self._full_members: set[int] = set()  # they have raised the alarm NOSPACE
        self.auth = AuthModel()
        self.v2: dict[str, str] = {}  # keys of the v2 API; no directories
        self._v2_expires: dict[str, int] = {}  # key -> time at which it expires, in ns; 0: never
        self.history: list[dict[bytes, Item]] = [{}, {}]  # Invariant: history[r] is the state at revision r.
        self.changes: list[list[Change]] = [[], []]  # Invariant: changes[r] is what revision r changed, in order.
        self._past_leases: list[dict[bytes, int]] = [{}, {}]  # `_lease_of` at each revision
        self._pending: list[Change] = []  # changes of the current request

    @property
    def is_full(self) -> bool:
        return bool(self._full_members)

    def apply(self, request: Request, login: Login = (b"", 0)) -> Response:
        """Carry out a request at the newest revision; return the answer that its client must get."""
        if self.is_full and any(isinstance(each, Put | LeaseGrant) for each in _walk(request)):
            return ("error", "NoSpace")
        refusal = self._check_keys(request, login)
        if refusal:
            return ("error", refusal)
        if isinstance(request, AlarmCall):
            (self._full_members.add if request.is_raised else self._full_members.discard)(request.member)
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
        else:
            assert isinstance(request, Op)
            chosen = self._choose(request)
            error = self._find_error(chosen)
            response = ("error", error) if error else self._run(chosen)
        if self._pending:
            self.revision += 1
            self.history.append(dict(self._keys))
            self._past_leases.append(dict(self._lease_of))
            self.changes.append(self._pending)
            self._pending = []
        return response

    def read_at(self, revision: int, request: Range | Txn) -> Response:
        """Return the answer to a read at a member that had this revision, and had compacted nothing."""
        past = Model()
        past.revision, past.history = revision, self.history
        past._keys, past._lease_of = self.history[revision], self._past_leases[revision]
        chosen = past._choose(request)
        error = past._find_error(chosen)
        return ("error", error) if error else past._run(chosen)

    def items(self) -> tuple[Item, ...]:
        """Return everything as it is now."""
        return read_items(self._keys, ALL_KEYS, ALL_KEYS)

    # -- inside

    def _check_keys(self, request: Request, login: Login) -> str:
        """Return why the user may not do this, or an empty text."""
        error = self.auth.check(login, [use for each in _walk(request) for use in list_uses(each)])
        leases = [each.lease for each in _walk(request) if isinstance(each, Put | LeaseRevoke)]
        return error or next(filter(None, [self._check_lease(lease, login) for lease in leases]), "")

    def _check_lease(self, lease: int, login: Login) -> str:
        """Using a lease can delete its keys."""
        uses = [Use(WRITE, key) for key in sorted(self.leases.get(lease, ()))]
        return "" if self.auth.is_root(login) else self.auth.check(login, uses)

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

    def _choose(self, request: Op) -> Op:
        """Make all compares, nested ones too, before any write. A transaction keeps only those that are false."""
        if not isinstance(request, Txn):
            return request
        false = tuple([compare for compare in request.compares if not self._holds(compare)])
        ops = tuple(map(self._choose, request.failure if false else request.success))
        return Txn(false, (), ops) if false else Txn((), ops, ())

    def _holds(self, compare: Compare) -> bool:
        items = read_items(self._keys, compare.key, compare.end)
        if not items and compare.target == VALUE:  # as in etcd; other targets count as 0
            return False
        found = [
            self._lease_of.get(item[0], 0) if compare.target == LEASE else item[_POSITIONS[compare.target]]
            for item in items
        ]
        return all(_RELATIONS[compare.result](each, compare.operand) for each in found or [0])

    def _find_error(self, chosen: Op) -> str:
        """A request fails before its first write, or not at all."""
        for op in _walk(chosen):
            if isinstance(op, Put) and op.lease and op.lease not in self.leases:
                return "LeaseNotFound"
            if isinstance(op, Put) and (op.ignore_value or op.ignore_lease) and op.key not in self._keys:
                return "KeyNotFound"
            if isinstance(op, Range) and op.revision > self.revision:
                return "FutureRev"
            if isinstance(op, Range) and 0 < op.revision < self.compacted:
                return "Compacted"
        return ""

    def _run(self, chosen: Op) -> Response:
        if isinstance(chosen, Put):
            return self._put(chosen)
        if isinstance(chosen, Delete):
            doomed = read_items(self._keys, chosen.key, chosen.end)
            for item in doomed:
                self._remove(item[0])
            return ("deleted", len(doomed), *(doomed if chosen.prev_kv else ()))
        if isinstance(chosen, Range):
            return answer_range(self.history[chosen.revision] if chosen.revision else self._keys, chosen)
        return ("txn", not chosen.compares, tuple(map(self._run, chosen.success + chosen.failure)))

    def _put(self, request: Put) -> Response:
        key, old = request.key, self._keys.get(request.key)
        value = old[1] if old and request.ignore_value else request.value
        if not request.ignore_lease:
            self._detach(key)
        if request.lease:
            self.leases[request.lease].add(key)
            self._lease_of[key] = request.lease
        revision = self.revision + 1
        created, version = (old[2], old[4] + 1) if old else (revision, 1)
        self._keys[key] = (key, value, created, revision, version)
        self._pending.append((key, value))
        return ("ok", old) if old and request.prev_kv else ("ok",)


def _walk(request: Request) -> Iterator[Request]:
    """Yield a request, and all that it contains."""
    yield request
    if isinstance(request, Txn):
        for op in request.success + request.failure:
            yield from _walk(op)


def list_uses(request: Request) -> list[Use]:
    """Return the permissions that a request needs, without those of its leases and operations."""
    if isinstance(request, Txn):
        return [Use(READ, compare.key, compare.end) for compare in request.compares]
    if isinstance(request, Range):
        return [Use(READ, request.key, request.end)]
    if not isinstance(request, Put | Delete):
        return []
    end = request.end if isinstance(request, Delete) else b""
    return [Use(access, request.key, end) for access in ((WRITE, READ) if request.prev_kv else (WRITE,))]


def answer_range(state: dict[bytes, Item], request: Range) -> Response:
    items, options = read_items(state, request.key, request.end), request.options
    if options is None:
        return ("found", items)
    if options.count_only:
        return describe_range((), len(items), has_more=False)
    kept = [
        item
        for item in items
        if _is_within(item[2], *options.create_revisions) and _is_within(item[3], *options.mod_revisions)
    ]
    limit = max(options.limit, 0) or len(items)
    if not (options.names_order or options.is_descending or any(options.create_revisions + options.mod_revisions)):
        del kept[limit + 1 :]  # as etcd does, which then takes the range for sorted
    kept.sort(key=operator.itemgetter(_POSITIONS[options.sort_target]), reverse=options.is_descending)
    shown = [(item[0], b"", *item[2:]) if options.keys_only else item for item in kept[:limit]]
    return describe_range(tuple(shown), len(items), has_more=len(shown) < len(kept))


def _is_within(revision: int, lowest: int, highest: int) -> bool:
    return lowest <= revision <= (highest or revision)


def read_items(state: dict[bytes, Item], key: bytes, end: bytes) -> tuple[Item, ...]:
    """Return the items of a range, sorted: one key, or [key, end), where ALL_KEYS as the end is no end."""
    if not end:
        return (state[key],) if key in state else ()
    return tuple([state[name] for name in sorted(state) if name >= key and (end == ALL_KEYS or name < end)])
