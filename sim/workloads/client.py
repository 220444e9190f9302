"""A simulated client: sends one request at a time to its member, and records the results.

idle -> request sent -> answered | refused | no answer in time: outcome unknown -> idle, perhaps at another member
"""

import random
from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.state.apply.applier import Result
from sim.checks.auth_model import AUTH_ERRORS, USER
from sim.settings import Settings
from sim.trace import Trace
from sim.workloads.requests import OK, REFUSED, UNKNOWN, AuthChange, ClientOperation, Request, read_answer
from sim.workloads.workload import Workload
from sim.world.clock import Schedule, ScheduledCall

# Latency between a client and a member, each way, at most.
CLIENT_SECONDS_MAX: Final = 0.005
# Timeout of the client. Longer than the server's (3 s), so that both occur.
PATIENCE_SECONDS: Final = 3.5
# Errors of the state machine: part of the result, the same on every member.
APPLIED_ERRORS: Final = (
    "AuthFailed",
    "AuthNotEnabled",
    "Compacted",
    "FutureRev",
    "InvalidAuthMgmt",
    "KeyNotFound",
    "LeaseExist",
    "LeaseNotFound",
    "NoSpace",
    "PermissionNotGiven",
    "PermissionNotGranted",
    "RoleAlreadyExist",
    "RoleEmpty",
    "RoleNotFound",
    "RoleNotGranted",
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
        self._workload = Workload(number, schedule, rng, settings, operations)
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
        self._workload.adopt_leases()
        self.request(self._workload.choose())

    # -- requests

    def _think(self) -> None:
        self._schedule.call_later(self._rng.expovariate(1 / self._settings.think_seconds), self._begin)

    def _begin(self) -> None:
        if self._schedule.now < self.silent_until:
            self._schedule.call_at(self.silent_until, self._think)
        elif not self.is_stopped:
            self.request(self._workload.choose())

    def request(self, request: Request) -> ClientOperation:
        """Send a request now."""
        if self._rng.random() < 0.05 and not self._workload.is_keeper:
            self.member = self._choose_member(self._rng)
        operation = ClientOperation(
            len(self._operations) + 1,
            self.number,
            request,
            self._schedule.number,
            self.member,
            asked_at=self._schedule.now,
        )
        if self.number % 4 == 1 or (self.number % 2 and not isinstance(request, AuthChange)):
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
                self._workload.learn(operation)
            else:
                self._finish(operation, UNKNOWN if name in UNSURE_ERRORS else REFUSED)
            return
        operation.response = read_answer(operation.request, result)
        self._finish(operation, OK, result.revision, operation.response)
        self._workload.learn(operation)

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
