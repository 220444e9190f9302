"""Checks that a history is linearizable: one store that handles one request at a time could have given its answers.

Linearizability is hard to check because the order of operations must be guessed. etcd reports it: each answer has a
revision.

    the log      gives the order in which the writes took effect         order = [#7, #3, #9 ...]
    a revision   tells between which writes a read took place

So there is one candidate order, and it is right if and only if
  1. each write is in the log at most once, and the log holds nothing else;
  2. run in that order on the model, each operation gives exactly the answer that its client got, revision included;
     a read gives the model's answer at the revision that it names;
  3. if an operation was answered before another one was sent, it also stands before it in that order.

If the outcome of a write is unknown, the log tells whether and where it took effect; it must only not be before it was
sent. A serializable read may be old (rule 3 does not apply to earlier operations), but never from the future.

Time: n log n. tests/unit/sim compares the verdict with a search through all orders (Wing & Gong) on small histories.
"""

from collections.abc import Iterable, Sequence

from sim.checks.auth_model import AUTH_ERRORS
from sim.checks.model import Model, list_uses
from sim.settings import REVISIONS_KEPT
from sim.workloads.requests import (
    OK,
    REFUSED,
    AlarmCall,
    ClientOperation,
    Compact,
    LeaseCall,
    LeaseRevoke,
    OwnRequest,
    Range,
    Response,
    Txn,
    is_serializable,
)


def check_history(operations: Sequence[ClientOperation], order: Iterable[int | OwnRequest]) -> list[str]:
    """Return the faults of a history. `order` holds the numbers of the applied operations, in log order.

    Among them are requests that members made themselves.
    """
    return HistoryCheck(operations).run(order)


class HistoryCheck:
    """One check. Afterwards `model` holds the state after the last write, to check watches and final states."""

    def __init__(
        self, operations: Sequence[ClientOperation], *, kept_seconds: float = 0.0, has_quota: bool = False
    ) -> None:
        """`kept_seconds`: how old a revision must be before a leader compacts it by itself.

        `has_quota`: the space guard may compact all but the newest revisions.
        """
        self.model = Model()
        self._kept_seconds = kept_seconds
        self._has_quota = has_quota
        self._kept_revisions = REVISIONS_KEPT  # none after a member's own alarm
        self._created_at = [0.0, 0.0]  # revision -> when it was asked for, in virtual seconds
        self.expired_at: dict[int, float] = {}  # lease -> when a leader ended it, in virtual seconds
        self.faults: list[str] = []
        self._operations = {operation.number: operation for operation in operations}
        self._written: dict[int, int] = {}  # number -> revision after it took effect
        self._places: dict[int, int] = {}  # number -> position in the order
        self._changed: set[int] = set()  # numbers of the operations that created a revision

    def run(self, order: Iterable[int | OwnRequest]) -> list[str]:
        for item in order:
            if isinstance(item, int):
                self._write(item)
                time = self._operations[item].asked_at if item in self._operations else 0.0
            else:
                self._check_compaction(item)
                response = self.model.apply(item.request, item.login)
                time = item.time
                # It is refused if users were changed meanwhile, and tried again.
                if isinstance(item.request, LeaseRevoke) and response[0] != "error":
                    self.expired_at.setdefault(item.request.lease, time)
            if self.model.revision == len(self._created_at):
                self._created_at.append(time)
        for operation in self._operations.values():
            self._check_outcome(operation)
        self._check_real_time()
        return self.faults

    def _check_compaction(self, item: OwnRequest) -> None:
        """Check that automatic compaction keeps the history that it must."""
        if isinstance(item.request, AlarmCall):
            self._kept_revisions = 0 if item.request.is_raised else REVISIONS_KEPT
        if not isinstance(item.request, Compact) or item.request.revision >= len(self._created_at):
            return
        if self._has_quota and item.request.revision <= self.model.revision - self._kept_revisions:
            return
        age = item.time - self._created_at[item.request.revision]
        if age < self._kept_seconds or not self._kept_seconds:
            self.faults.append(f"compacted by a leader after {age:.3f} s: revision {item.request.revision}")

    # -- rules 1 and 2

    def _write(self, number: int) -> None:
        operation = self._operations.get(number)
        if operation is None:
            self.faults.append(f"the log holds #{number}, which no client asked for")
            return
        if number in self._written:
            self.faults.append(f"applied twice: {operation}")
            return
        self._places[number] = len(self._places)
        before = self.model.revision
        response = self.model.apply(operation.request, operation.login)
        self._written[number] = self.model.revision
        if self.model.revision != before:
            self._changed.add(number)
        if operation.outcome == OK:
            self._compare(operation, self.model.revision, response)

    def _compare(self, operation: ClientOperation, revision: int, response: Response) -> None:
        if operation.response != response:
            self.faults.append(f"wrong answer, expected {response} at {revision}: {operation}")
        elif operation.revision != revision and response[0] != "error":
            self.faults.append(f"wrong revision, expected {revision}: {operation}")

    def _was_full(self, operation: ClientOperation) -> bool:
        """Under a client's alarm, a member refuses a write that does not fit, instead of making room for it."""
        if operation.response != ("error", "NoSpace") or not self._has_quota:
            return False
        return any(isinstance(each.request, AlarmCall) for each in self._operations.values())

    def _check_outcome(self, operation: ClientOperation) -> None:
        is_written = operation.number in self._written
        if operation.is_read:
            if operation.outcome == OK:
                self._check_read(operation)
        elif operation.outcome == OK and not is_written and not self._was_full(operation):
            self.faults.append(f"acknowledged and lost: {operation}")
        elif operation.outcome == REFUSED and is_written:
            self.faults.append(f"refused and done: {operation}")

    def _check_read(self, operation: ClientOperation) -> None:
        request = operation.request
        if isinstance(request, LeaseCall):
            return  # see sim.lease_check
        assert isinstance(request, Range | Txn)
        reads = request.success + request.failure if isinstance(request, Txn) else ()
        uses = [use for each in (request, *reads) for use in list_uses(each)]
        refusal = self.model.auth.check_past(operation.auth_revision, operation.login, uses)
        # A read of several keys may take several turns. If authentication is switched meanwhile, either may count.
        is_switched = bool(operation.login[1]) != bool(operation.auth_revision)
        is_open = is_switched and (isinstance(request, Txn) or bool(request.end))
        if refusal and not is_open:
            self._compare(operation, 0, ("error", refusal))
        elif operation.response[0] == "error":
            if not (is_open and operation.response[1] in AUTH_ERRORS):
                self._check_refused_read(operation, [each for each in (request, *reads) if isinstance(each, Range)])
        elif not 0 < operation.revision <= self.model.revision:
            self.faults.append(f"revision {operation.revision} does not exist by the log: {operation}")
        else:
            self._compare(operation, operation.revision, self.model.read_at(operation.revision, request))

    def _check_refused_read(self, operation: ClientOperation, reads: list[Range]) -> None:
        """Check that the read was refused for a reason: a revision is compacted, or does not exist yet."""
        kind = operation.response[1]
        if kind == "Compacted" and any(0 < read.revision < self.model.compacted for read in reads):
            return
        if kind == "FutureRev" and any(read.revision > 0 for read in reads):
            return
        self.faults.append(f"refused without a reason: {operation}")

    # -- rule 3

    def _check_real_time(self) -> None:
        """Go through requests and answers by time. `floor` is the newest revision that any client has seen."""
        moments: list[tuple[int, int, ClientOperation]] = []
        for operation in self._operations.values():
            moments.append((operation.invoked, 0, operation))
            if operation.outcome == OK and operation.response[0] != "error":
                assert operation.returned is not None
                moments.append((operation.returned, 1, operation))
        moments.sort(key=lambda moment: (moment[0], moment[1]))
        floor = 0
        floors: dict[int, int] = {}
        last_place = -1  # the highest position of an answered operation
        for _, is_answer, operation in moments:
            if is_answer:
                self._check_not_older(operation, floors[operation.number])
                floor = max(floor, operation.revision)
                last_place = max(last_place, self._places.get(operation.number, -1))
            else:
                floors[operation.number] = floor
                self._check_not_before_asked(operation, floor)
                if self._places.get(operation.number, last_place + 1) <= last_place:
                    self.faults.append(f"done before something that was over when it was asked for: {operation}")

    def _check_not_older(self, operation: ClientOperation, floor: int) -> None:
        request = operation.request
        if isinstance(request, LeaseCall) or is_serializable(request):
            return
        if operation.revision < floor:
            self.faults.append(f"old: revision {floor} had been told before it was asked: {operation}")

    def _check_not_before_asked(self, operation: ClientOperation, floor: int) -> None:
        if operation.number in self._changed and self._written[operation.number] <= floor:
            self.faults.append(f"seen before it was asked for: a client got revision {floor}: {operation}")
