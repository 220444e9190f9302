"""The listener: the functions by which a server reaches its API. The API registers them once, before the server starts.

each turn    cork > deliver answers > write watch events > flush
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from etcdkit.server.requests.recheck import never_permitted
from etcdkit.state.apply.applier import Result
from etcdkit.transport.flow.budget import Accounts


def _nothing() -> None:
    """Do nothing."""


async def _end_no_calls() -> None:
    """A server without an API has none."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class ApiListener:
    """All functions but `recheck` have a default that does nothing. An exception in one of them stops the member."""

    # (call id, answer) of requests that were submitted with that call id.
    deliver: Callable[[Sequence[tuple[int, Result]]], None] = lambda answers: None
    # Whether the client still waits for the answer.
    is_wanted: Callable[[int], bool] = lambda call_id: True
    # Whether a request need not be started. The clean-up after a cancelled Lock call must run, but is not wanted.
    is_cancelled: Callable[[int], bool] = lambda call_id: False
    # Raises EtcdError if a call that has waited has lost its permission. That refuses only the call.
    recheck: Callable[[int], None]
    # The accounts of the call's connection in the memory budget, if it has one.
    find_accounts: Callable[[int], Accounts | None] = lambda call_id: None
    cork: Callable[[], None] = _nothing  # more will be written in this turn
    flush: Callable[[], None] = _nothing  # the turn ends: send all that was written
    write_events: Callable[[], None] = _nothing  # the watchable store has new events
    tick: Callable[[float], None] = lambda now: None  # a few times a second, with the loop's time
    on_leaderless: Callable[[], None] = _nothing  # there was no leader for too long: end calls that require one
    on_status_change: Callable[[], None] = _nothing  # leader, membership, or authentication may have changed
    on_failure: Callable[[], None] = _nothing  # the member has failed: answer nothing more
    # The member stops, and proposes nothing more: answer the calls that still wait.
    end_calls: Callable[[], Awaitable[None]] = _end_no_calls


# Until the server starts.
NO_API: Final = ApiListener(recheck=lambda call_id: never_permitted())
