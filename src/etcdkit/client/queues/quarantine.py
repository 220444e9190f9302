"""Keeps apart the jobs whose workers have died, so that only the job that kills its worker runs out of attempts.

A process that dies takes all its jobs with it, and it is unknown which one was the cause. Each of them is a suspect.

Rules
  * A process runs one suspect at a time, for all its clients and queues. Other jobs run beside it.
  * If a suspect's workers have died twice, or this is its last attempt, no other job starts beside it.
  * Nothing waits for running jobs to end: one long job would hold up the whole queue.
  * So a last attempt may have neighbours, and its record says so. If its worker dies, the job gets one extra attempt,
    as a suspect. A job that may have only one attempt gets none: it may not be safe to repeat.
  * The place is taken before the claim. A suspect that kills at once would otherwise cost the next one an attempt.
  * A caller never waits for itself: it may take a second job in the block of the first.
  * A quarantine has a time limit: the suspect may be waiting for a job that it keeps from starting.
"""

import os
from collections.abc import Callable
from time import monotonic
from typing import Final, NamedTuple
from weakref import WeakSet

DEATHS_UNTIL_ALONE: Final = 2
HOLD_BACK_SECONDS_MAX: Final = 600.0


class _Suspect(NamedTuple):
    ticket: Quarantine
    caller: object
    runs_alone: bool
    until: float


# By process, since a fork inherits no job. Each change is one call, so threads need no mutex.
_RUNNING: Final[dict[int, _Suspect]] = {}
# The takes that claim or hold a job.
_BUSY: Final[WeakSet[Quarantine]] = WeakSet()


class Quarantine:
    """The view of one take. `caller` is its thread or task; `is_lost` says if its job's hold has ended."""

    def __init__(self, caller: object, attempts_max: int, is_lost: Callable[[], bool]) -> None:
        self._caller = caller
        self._attempts_max = attempts_max
        self._is_lost = is_lost

    @property
    def bars_suspects(self) -> bool:
        return self._find_other() is not None

    @property
    def bars_all(self) -> bool:
        other = self._find_other()
        return other is not None and other.runs_alone

    def begin_claim(self) -> bool:
        """Return whether other jobs of the process run, or may start, beside the job that the caller claims now."""
        _BUSY.add(self)
        suspect = self._find_own()
        return suspect is None or not suspect.runs_alone or len(_BUSY) > 1

    def note_last_attempt(self) -> None:
        """Only the claim shows the attempts that have raised."""
        if suspect := self._find_own():
            _RUNNING[os.getpid()] = suspect._replace(runs_alone=True)

    def maybe_enter(self, deaths: int) -> bool:
        """Return whether the caller may claim a job whose workers have died so often."""
        runs_alone = deaths >= min(DEATHS_UNTIL_ALONE, self._attempts_max - 1)
        suspect = _Suspect(self, self._caller, runs_alone, monotonic() + HOLD_BACK_SECONDS_MAX)
        return _RUNNING.setdefault(os.getpid(), suspect).caller == self._caller

    def leave(self) -> None:
        """Idempotent."""
        _BUSY.discard(self)
        if self._find_own():
            _RUNNING.pop(os.getpid(), None)

    def _find_own(self) -> _Suspect | None:
        suspect = _RUNNING.get(os.getpid())
        return suspect if suspect is not None and suspect.ticket is self else None

    def _find_other(self) -> _Suspect | None:
        suspect = _RUNNING.get(os.getpid())
        if suspect is None or suspect.caller == self._caller:
            return None
        if monotonic() >= suspect.until or suspect.ticket._is_lost():  # its block may never end
            suspect.ticket.leave()
            return None
        return suspect
