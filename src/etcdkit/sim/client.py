"""A simulated client: sends one request at a time to its member, and records the results.

    idle -> request sent -> answered | refused | no answer in time: outcome unknown -> idle, perhaps at another member

Values are unique, so that no two writes look alike. Compares use the state that this client saw last: some are true.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.sim.auth_model import AUTH_ERRORS, ROLE, SETUP, USER
from etcdkit.sim.clock import Schedule, ScheduledCall
from etcdkit.sim.requests import (
    ALL_KEYS,
    MOD_REVISION,
    OK,
    REFUSED,
    UNKNOWN,
    VALUE,
    VERSION,
    AlarmCall,
    AuthChange,
    ClientOperation,
    Compact,
    Compare,
    Delete,
    Item,
    LeaseGrant,
    LeaseQuery,
    LeaseRevoke,
    Put,
    Range,
    Renew,
    Request,
    Txn,
    V2Call,
    read_answer,
)
from etcdkit.sim.settings import Settings
from etcdkit.sim.trace import Trace
from etcdkit.state.apply.applier import Result
from etcdkit.state.request import proposal as kinds

# Latency between a client and a member, each way, at most.
CLIENT_SECONDS_MAX: Final = 0.005
# Timeout of the client. Longer than the server's (3 s), so that both occur.
PATIENCE_SECONDS: Final = 3.5
# Longest TTL of v2 keys; the leader removes expired ones every half second.
V2_TTL_SECONDS_MAX: Final = 2.0
# Errors of the state machine: part of the result, the same on every member.
APPLIED_ERRORS: Final = (
    "Compacted",
    "FutureRev",
    "LeaseExist",
    "LeaseNotFound",
    "NoSpace",
    "PermissionNotGranted",
    "RoleAlreadyExist",
    "RoleNotFound",
    "RootRoleNotExist",
    "RootUserNotExist",
    "UserAlreadyExist",
    "UserNotFound",
    *AUTH_ERRORS,
)
# Errors that leave the outcome unknown.
UNSURE_ERRORS: Final = ("Timeout", "TimeoutDueToLeaderFail", "TimeoutDueToConnectionLost", "Stopped")


class SimulatedClient:
    """See the top of the file. `ask(member, operation)` sends an operation; it returns False if the member is down."""

    def __init__(
        self,
        number: int,
        schedule: Schedule,
        trace: Trace,
        rng: random.Random,
        settings: Settings,
        operations: list[ClientOperation],
        *,
        ask: Callable[[int, ClientOperation], bool],
        choose_member: Callable[[random.Random], int],
    ) -> None:
        self.number = number
        self._schedule = schedule
        self._trace = trace
        self._rng = rng
        self._settings = settings
        self._operations = operations  # of all clients; number n has index n - 1
        self._ask = ask
        self._choose_member = choose_member
        self.member = choose_member(rng)
        self._seen: dict[bytes, Item | None] = {}  # state of each key that this client saw last
        self._seen_v2: dict[str, str] = {}
        self._revision = 1  # the newest that it has seen
        self._leases: list[int] = []  # those that it asked for
        self._is_keeper = settings.lease_share > 0 and settings.has_lease_keepers and number % 3 == 1
        self._setup = list(SETUP) if number == 0 and settings.auth_share else []  # steps that are not confirmed yet
        self.waiting: ClientOperation | None = None  # the operation without an answer
        self._patience: ScheduledCall | None = None
        self.is_stopped = False
        self.silent_until = 0.0

    @property
    def is_idle(self) -> bool:
        return self.waiting is None

    def start(self) -> None:
        self._think()

    def visit(self, member: int) -> None:
        """Send a single request, with the leases of other clients."""
        self.member, self.is_stopped = member, True
        self._leases = [each.request.lease for each in self._operations if isinstance(each.request, LeaseGrant)]
        self.request(self._choose_request())

    # -- requests

    def _think(self) -> None:
        self._schedule.call_later(self._rng.expovariate(1 / self._settings.think_seconds), self._begin)

    def _begin(self) -> None:
        if self._schedule.now < self.silent_until:
            self._schedule.call_at(self.silent_until, self._think)
        elif not self.is_stopped:
            self.request(self._choose_request())

    def request(self, request: Request) -> ClientOperation:
        """Send a request now."""
        if self._rng.random() < 0.05 and not self._is_keeper:
            self.member = self._choose_member(self._rng)
        operation = ClientOperation(
            len(self._operations) + 1,
            self.number,
            request,
            self._schedule.number,
            self.member,
            asked_at=self._schedule.now,
        )
        if self.number % 2 and not isinstance(request, AuthChange):
            operation.user = USER
        self._operations.append(operation)
        self.waiting = operation
        self._trace.add(self.member, "ask", f"#{operation.number} c{self.number} {request}")
        self._schedule.call_later(self._latency(), self._send, operation)
        self._patience = self._schedule.call_later(PATIENCE_SECONDS, self.give_up, operation)
        return operation

    def _latency(self) -> float:
        return self._rng.random() * CLIENT_SECONDS_MAX

    def _send(self, operation: ClientOperation) -> None:
        if operation is self.waiting and not self._ask(self.member, operation):
            self._finish(operation, REFUSED)
            self.member = self._choose_member(self._rng)

    # -- results

    def take_result(self, operation: ClientOperation, result: Result) -> None:
        """Receive the member's result, after the network's latency."""
        self._schedule.call_later(self._latency(), self._take_result, operation, result)

    def give_up(self, operation: ClientOperation) -> None:
        """End the wait for an answer: the outcome is unknown."""
        if operation is self.waiting:
            self._finish(operation, UNKNOWN)
            self.member = self._choose_member(self._rng)

    def _take_result(self, operation: ClientOperation, result: Result) -> None:
        if operation is not self.waiting:
            return
        if isinstance(result, EtcdError):
            name = type(result).__name__
            if name in APPLIED_ERRORS:
                self._finish(operation, OK, 0, ("error", name))
                if self._setup and name in ("UserAlreadyExist", "RoleAlreadyExist"):
                    del self._setup[0]  # an earlier attempt took effect
            else:
                self._finish(operation, UNKNOWN if name in UNSURE_ERRORS else REFUSED)
            return
        operation.response = read_answer(operation.request, result)
        self._finish(operation, OK, result.revision, operation.response)
        self._learn(operation)

    def _finish(
        self, operation: ClientOperation, outcome: str, revision: int = 0, response: tuple[object, ...] = ()
    ) -> None:
        operation.answered_at = self._schedule.now
        operation.finish(self._schedule.number, outcome, revision, response)
        self._trace.add(
            operation.member, "told", f"#{operation.number} c{self.number} {outcome} r{revision} {response}"
        )
        self.waiting = None
        if self._patience is not None:
            self._patience.cancel()
        if not self.is_stopped:
            self._think()

    def _learn(self, operation: ClientOperation) -> None:
        self._revision = max(self._revision, operation.revision)
        if self._setup and operation.request == self._setup[0]:
            del self._setup[0]
        request = operation.request
        if isinstance(request, Range) and not request.revision:
            if not request.end:
                self._seen[request.key] = None
            for item in operation.response[1]:
                self._seen[item[0]] = item
        elif isinstance(request, V2Call) and operation.response[0] == "v2":
            self._seen_v2[request.key] = operation.response[2] or ""
        elif isinstance(request, Put):
            self._seen[request.key] = (request.key, request.value, 0, operation.revision, 0)

    # -- choice of the next request

    def _choose_request(self) -> Request:
        rng = self._rng
        if self._setup:
            return self._setup[0]
        if self._is_keeper:
            return self._keep_alive()
        if self._settings.auth_share and rng.random() < self._settings.auth_share:
            return self._auth_change()
        if self._settings.lease_share and rng.random() < self._settings.lease_share:
            return self._lease_request()
        if self._settings.alarm_share and rng.random() < self._settings.alarm_share:
            return AlarmCall(is_raised=rng.random() < 0.3)
        if self._settings.v2_share and rng.random() < self._settings.v2_share:
            return self._v2_request()
        if rng.random() < self._settings.compaction_share:
            return Compact(max(1, self._revision - rng.randrange(10)))
        return self._read() if rng.random() < self._settings.read_share else self._write()

    def _auth_change(self) -> AuthChange:
        dice = self._rng.random()
        if dice < 0.2:
            return AuthChange(kinds.AUTH_ENABLE)
        if dice < 0.4:
            return AuthChange(kinds.AUTH_DISABLE)
        kind = kinds.AUTH_ROLE_GRANT_PERMISSION if dice < 0.8 else kinds.AUTH_ROLE_REVOKE_PERMISSION
        return AuthChange(kind, role=ROLE, key=self._key())

    def _keep_alive(self) -> LeaseGrant | Renew:
        """Renew a lease, nearly always. Such a client also stays with a leader that was cut off."""
        if not self._leases or self._rng.random() < 0.1:
            return self._grant()
        return Renew(self._leases[-1], is_periodic=self._rng.random() < 0.3)

    def _grant(self) -> LeaseGrant:
        self._leases.append(len(self._operations) + 1)
        return LeaseGrant(self._leases[-1], self._rng.randrange(1, 5))

    def _lease_request(self) -> Put | LeaseGrant | LeaseRevoke | Renew | LeaseQuery:
        dice = self._rng.random()
        if not self._leases or dice < 0.15:
            return self._grant()
        lease = self._rng.choice(self._leases[-3:])
        if dice < 0.45:
            return Put(self._key(), self._value(), lease)
        if dice < 0.5:
            return LeaseRevoke(lease)
        return LeaseQuery(lease) if dice < 0.6 else Renew(lease)

    def _v2_request(self) -> V2Call:
        key = f"k{self._rng.randrange(self._settings.keys)}"
        dice = self._rng.random()
        if dice < 0.3:
            return V2Call("QGET", key)
        if dice < 0.4:
            return V2Call("DELETE", key)
        # Without a previous value it is a plain set, no compare-and-swap.
        previous = self._seen_v2.get(key, "") if dice < 0.7 else ""
        expires_ns = 0
        if self._rng.random() < 0.4:
            expires_ns = self._schedule.wall_ns() + int(self._rng.random() * V2_TTL_SECONDS_MAX * 10**9)
        return V2Call("PUT", key, self._value().decode(), previous, expires_ns)

    def _read(self) -> Range:
        dice = self._rng.random()
        if dice < 0.6:
            return Range(self._key())
        if dice < 0.7:
            return Range(ALL_KEYS, ALL_KEYS)
        if dice < 0.8:
            return Range(*self._range(), revision=self._rng.choice((0, self._past_revision())))
        if dice < 0.9:
            return Range(self._key(), is_serializable=True)
        return Range(self._key(), revision=self._past_revision())

    def _past_revision(self) -> int:
        return max(1, self._revision - self._rng.randrange(8))

    def _range(self) -> tuple[bytes, bytes]:
        first = self._rng.randrange(self._settings.keys)
        return b"k%d" % first, b"k%d" % (first + self._rng.randrange(1, 4))

    def _write(self) -> Put | Delete | Txn:
        dice = self._rng.random()
        if dice < 0.6:
            return Put(self._key(), self._value())
        if dice < 0.69:
            return Delete(self._key())
        if dice < 0.72:
            return Delete(*self._range())
        return Delete(ALL_KEYS, ALL_KEYS) if dice < 0.73 else self._txn()

    def _key(self) -> bytes:
        return b"k%d" % self._rng.randrange(self._settings.keys)

    def _value(self) -> bytes:
        return (b"v%d" % len(self._operations)).ljust(self._settings.value_bytes, b".")

    def _txn(self) -> Txn:
        """Return a compare-and-swap on the state that this client saw last. One branch writes, so it enters the log."""
        key, other = self._key(), b"other%d" % self._rng.randrange(2)
        value = self._value()
        return Txn(
            (self._compare(key),),
            (Put(key, value), Range(key), Put(other, value)),
            self._rng.choice(((), (Range(key),), (Delete(key), Put(other, value)))),
        )

    def _compare(self, key: bytes) -> Compare:
        item = self._seen.get(key)
        kind = self._rng.randrange(3)
        if item is None:
            return Compare(key, VERSION, 0)
        if kind == 0:
            return Compare(key, VALUE, item[1])
        if kind == 1 and item[4]:
            return Compare(key, VERSION, item[4])
        return Compare(key, MOD_REVISION, item[3])
