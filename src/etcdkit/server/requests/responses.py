"""Responses: returns each result to its caller, by the call id of its request.

The API chooses a positive call id, and it comes back once, with the result. The results of one turn are sent together.
They contain no transport objects, so the API could run in another process. Negative call ids belong to the member's
own calls, which wait in a future or a callback.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.server.requests.listener import NO_API, ApiListener
from etcdkit.server.requests.recheck import Recheck, find_refusal
from etcdkit.server.requests.request_times import RequestTimes
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.transport.flow.budget import Accounts, Budget

# The call id of the server's own proposals that need no answer (CORRUPT alarms).
NO_CALL: Final = 0

# Whether the client for which the member makes a call still waits.
type IsWanted = Callable[[], bool]


def always_wanted() -> bool:
    return True


class Responses:
    """The callers of one member, for its proposals and its reads."""

    def __init__(self, loop: asyncio.AbstractEventLoop, budget: Budget, times: RequestTimes | None = None) -> None:
        """With `times`, requests are timed: call its `begin` for each one."""
        self.budget = budget
        self.times = times
        self._loop = loop
        self._own_waiters: dict[int, Callable[[Result], None]] = {}
        self._own_wanted: dict[int, IsWanted] = {}  # Invariant: has the keys of `_own_waiters`.
        self._own_rechecks: dict[int, Recheck] = {}  # Invariant: the same.
        self._next_own_call_id = -1
        self.is_stopped = False  # new requests are refused
        self.connect(NO_API)

    def connect(self, listener: ApiListener) -> None:
        """Set the API that gets the results."""
        self._deliver, self.cork = listener.deliver, listener.cork
        self._is_wanted, self._is_cancelled = listener.is_wanted, listener.is_cancelled
        self._find_accounts = listener.find_accounts
        self._recheck = listener.recheck

    def is_wanted(self, call_id: int) -> bool:
        """Return whether the caller still waits: it has not cancelled, and its deadline has not passed."""
        own = self._own_wanted.get(call_id)
        return self._is_wanted(call_id) if own is None else own()

    def is_cancelled(self, call_id: int) -> bool:
        """Return whether a request that has not started yet need not run."""
        return self._is_cancelled(call_id) if call_id > NO_CALL else not self.is_wanted(call_id)

    def find_refusal(self, call_id: int) -> EtcdError | None:
        """Return the error for a request that has lost its permission while it waited."""
        return find_refusal(self._own_rechecks.get(call_id) or partial(self._recheck, call_id))

    def get_accounts(self, call_id: int) -> Accounts:
        return self._find_accounts(call_id) or self.budget.common

    def own_call_id(
        self, on_result: Callable[[Result], None], is_wanted: IsWanted = always_wanted, *, recheck: Recheck
    ) -> int:
        call_id = self._next_own_call_id
        self._next_own_call_id -= 1
        self._own_waiters[call_id] = on_result
        self._own_wanted[call_id] = is_wanted
        self._own_rechecks[call_id] = recheck
        return call_id

    def own_future(
        self, is_wanted: IsWanted = always_wanted, *, recheck: Recheck
    ) -> tuple[int, asyncio.Future[Answer]]:
        future: asyncio.Future[Answer] = self._loop.create_future()
        call_id = self.own_call_id(partial(settle, future), lambda: not future.done() and is_wanted(), recheck=recheck)
        return call_id, future

    def deliver(self, results: list[tuple[int, Result]]) -> None:
        if self.times is not None:
            self.times.end(results)
        if self._own_waiters:
            results = [result for result in results if result[0] > 0 or not self._resolve(*result)]
        if results:
            self._deliver(results)

    def _resolve(self, call_id: int, result: Result) -> bool:
        """Deliver a result for which the member itself waits; return False if it is for a client."""
        on_result = self._own_waiters.pop(call_id, None)
        if on_result is not None:
            del self._own_wanted[call_id]
            del self._own_rechecks[call_id]
            on_result(result)
        return call_id <= NO_CALL


def settle(future: asyncio.Future[Answer], result: Result) -> None:
    """Complete `future` with a result or an error, unless it is done."""
    if future.done():
        return
    if isinstance(result, EtcdError):
        future.set_exception(result)
    else:
        future.set_result(result)
