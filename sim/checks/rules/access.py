"""Users, roles and permissions after each change: all that clients could ask then, and seldom do.

Each member answers the same questions, and checks the same requests. After the run, the model must agree.
A token is valid only for the password with which its user has logged in.
"""

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Final, NamedTuple

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.lease.lease import FEW_KEYS, Lease
from etcdkit.state.mvcc.validate import check_txn_request
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from sim.checks.auth_model import ROLE, ROOT, USER, AuthModel, Use
from sim.workloads.requests import ALL_KEYS, READ, WRITE, Put, Txn, to_proposal
from sim.world.clock import as_any

# Kind, subject and asker.
QUESTIONS: Final = (
    *[(kind, b"", asker) for kind in (kinds.AUTH_STATUS, kinds.AUTH_USER_LIST) for asker in (ROOT, USER)],
    *[(kinds.AUTH_USER_GET, name, asker) for name in (ROOT, USER) for asker in (ROOT, USER)],
    *[(kinds.AUTH_ROLE_GET, name, asker) for name in (ROOT, ROLE) for asker in (ROOT, USER)],
    *[(kinds.AUTH_ROLE_LIST, b"", asker) for asker in (ROOT, b"stranger", b"")],
)
RANGES: Final = (
    *((b"j", b""), (b"k0", b""), (b"k2", b""), (b"k3", b""), (b"k4", b""), (b"other1", b"")),
    *((b"k", b"k2"), (b"k0", b"k3"), (b"k2", b"k5"), (b"k1", ALL_KEYS), (b"k5", ALL_KEYS)),
)
USES: Final = tuple([Use(access, *keys) for access in (READ, WRITE) for keys in RANGES])
# By id. The leases of a run have only a few keys, and more are checked in another way.
LEASE_KEYS: Final = {
    1: [b"k0"],
    2: [b"k3", *(b"k1/%d" % number for number in range(FEW_KEYS))],
    3: [b"k2", *(b"k%d/%d" % (digit, number) for digit in (1, 5) for number in range(FEW_KEYS))],
}
# Each is a transaction that puts one of the keys with each of these leases.
LEASE_USES: Final = ((2,), (3,), (1, 1, 2))
PUT_KEYS: Final = (b"k1", b"k1a", b"k1b")


class _State(NamedTuple):
    revision: int
    is_enabled: bool
    version: str


class AccessRecords:
    """Those of one cluster."""

    def __init__(self) -> None:
        self._answers: dict[_State, list[list[object]]] = {}  # the different ones
        self._tokens: list[tuple[_State, bytes]] = []  # the users of valid ones
        self._last: dict[int, tuple[AuthStore, _State]] = {}  # by member

    def look(self, member: int, auth: AuthStore, version: str) -> None:
        """Ask a member, if it has restarted, or its users have changed. All that it has applied must be durable."""
        if auth.revision == 1:
            return
        state = _State(auth.revision, auth.is_enabled, version)
        if self._last.get(member) == (auth, state):
            return
        self._last[member] = (auth, state)
        known = self._answers.setdefault(state, [])
        if (answers := _ask_member(auth)) not in known:
            known.append(answers)
        self._tokens += [(state, user) for user in (ROOT, USER) if auth.find_token(user + b".1")]

    def check(self, model: AuthModel) -> list[str]:
        """Return the faults, after the run."""
        faults = []
        for state, known in self._answers.items():
            expected = _ask_model(model.get_past(state.revision, is_enabled=state.is_enabled), state.version)
            for answers in known:
                compared = zip((*QUESTIONS, *USES, *LEASE_USES, ROOT, USER), answers, expected, strict=True)
                faults += [f"{what} gave {a!r} instead of {b!r} at {state}" for what, a, b in compared if a != b]
        for state, user in self._tokens:
            if not model.get_past(state.revision, is_enabled=state.is_enabled).may_have_token(user):
                faults.append(f"an old token of {user!r} is valid at {state}")
        return faults


def _ask_model(model: AuthModel, version: str) -> list[object]:
    login = (USER, model.revision)
    leased = [[*PUT_KEYS[: len(ids)], *(key for lease in ids for key in LEASE_KEYS[lease])] for ids in LEASE_USES]
    return [
        *[model.answer(*question, version) for question in QUESTIONS],
        *[model.check(login, [use]) for use in USES],
        *[model.check(login, [Use(WRITE, key) for key in keys]) for keys in leased],
        *[model.find_password(user) for user in (ROOT, USER)],
    ]


def _ask_member(auth: AuthStore) -> list[object]:
    login, checks = AuthInfo(USER, auth.revision), {READ: auth.check_read, WRITE: auth.check_write}
    permissions = Permissions(auth, as_any(SimpleNamespace(find=_LEASES.get)))
    calls: list[Callable[[], object]] = [
        *[partial(_ask, auth, *question) for question in QUESTIONS],
        *[partial(checks[as_any(use.access)], login, use.key, use.end) for use in USES],
        *[partial(permissions.check_request, kinds.TXN, plan, login) for plan in _LEASE_PLANS],
        *[partial(auth.password_hash, user) for user in (ROOT, USER)],
    ]
    return [_find_outcome(call) for call in calls]


def _find_outcome(call: Callable[[], object]) -> object:
    try:
        result = call()
    except EtcdError as error:
        return type(error).__name__
    return "" if result is None else result


def _ask(auth: AuthStore, kind: int, name: bytes, asker: bytes) -> list[object]:
    body = auth.apply(kind, SimpleNamespace(name=name, role=name), AuthInfo(asker, auth.revision))
    if kind == kinds.AUTH_STATUS:
        status = rpc_pb2.AuthStatusResponse.FromString(body)
        return [status.enabled, status.authRevision]
    if kind == kinds.AUTH_ROLE_GET:
        granted = rpc_pb2.AuthRoleGetResponse.FromString(body).perm
        return [Use(each.permType, each.key, each.range_end) for each in granted]
    return list(rpc_pb2.AuthUserGetResponse.FromString(body).roles)  # both lists have their names in the same field


def _make_lease(lease_id: int) -> Lease:
    lease = Lease(lease_id, 1)
    for key in LEASE_KEYS[lease_id]:
        lease.attach(key)
    return lease


def _make_plan(leases: tuple[int, ...]) -> object:
    puts = tuple([Put(key, b"", lease) for key, lease in zip(PUT_KEYS, leases, strict=False)])
    return check_txn_request(to_proposal(Txn((), puts, ()))[1], len(puts))


_LEASES: Final = {lease_id: _make_lease(lease_id) for lease_id in LEASE_KEYS}
_LEASE_PLANS: Final = [_make_plan(leases) for leases in LEASE_USES]
