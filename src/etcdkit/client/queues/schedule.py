"""Decides what one holder of a schedule writes to the cursor, which all holders share. It does no I/O.

The cursor is the key `NAME/schedules/<name>` of a queue. Its value is a `Cursor` as JSON; this format is stored. Each
write is conditional on the revision that was read, and a job is added in the same transaction.

Rules
  * A due time becomes a job only if it is outside all `runs`, which then cover it. So none becomes two jobs.
  * Of several times that were missed, only the last one becomes a job.
  * The last holder to begin decides the timetable. If an older timetable has taken over, a holder of a newer one whose
    clock fits the cursor takes it back without asking.
  * A holder adds a job at once if it has the cursor's timetable, and has seen that its clock agrees with the cursor.
  * Any other holder asks first. A holder whose clock fits the cursor refuses another clock or timetable, by deleting
    the question. Without a refusal, the asker takes over. So a wrong clock or an old timetable has an effect only
    while no better holder runs, and the next better one takes the schedule back.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Final, NamedTuple

from etcdkit.client.queues.format import MICROSECONDS
from etcdkit.client.queues.timetable import Timetable

# Clocks agree if they differ by no more than this.
SKEW: Final = 60 * MICROSECONDS
# A holder asks only if the cursor has not changed for so long, and then waits so long for a refusal.
QUIET_SECONDS: Final = 1.0
ANSWER_SECONDS: Final = 2.0
# Beyond that, the two earliest runs are joined.
RUNS_MAX: Final = 16
# The order of so many timetables is kept. Any other one counts as older than those.
TIMETABLES_MAX: Final = 8


class Cursor(NamedTuple):
    """Times are microseconds since 1970."""

    timetable: str
    due: int  # the last due time; or when the timetable was set
    next: int  # the due time after that
    clock: int  # the time of the holder that wrote `due`
    runs: list[
        list[int]
    ]  # the first and last time of each period that is dealt with, sorted; more than one after a jump
    asked_at: int | None = None  # the time of a holder that wants to take over
    asked_for: str = ""  # its timetable
    begun: Sequence[str] = ()  # the timetables with which holders have begun, the newest one last


class Step(NamedTuple):
    """Write `cursor`, with a job if there is a `due` time. Without a cursor, wait that long for a change."""

    cursor: Cursor | None = None
    due: int | None = None
    seconds: float = 0.0


class Planner:
    """For one holder. `now` is the time of its clock; `steady` is that of `time.monotonic`."""

    def __init__(self, timetable: Timetable) -> None:
        self._timetable = timetable
        self._seen: Cursor | None = None
        self._changed_at = -inf  # when the cursor was last seen to change
        self._clock_seen_at = 0.0  # when its `clock` was first seen
        self._asked_at: int | None = None
        self._asked_due: int | None = None  # it asks only once for each due time

    def begin(self, cursor: Cursor | None, now: int) -> Cursor | None:
        """Return the cursor with this timetable as the newest one; None if it has that already."""
        text, after = self._timetable.text, self._timetable.after
        if cursor is None:
            return Cursor(text, now, after(now), now, [[now, now]], begun=[text])
        if cursor.timetable == text and text in cursor.begun[-1:]:
            return None
        cursor = cursor._replace(begun=[*(other for other in cursor.begun if other != text), text][-TIMETABLES_MAX:])
        if cursor.timetable == text:
            return cursor
        if cursor.clock - SKEW <= now < cursor.next:  # nothing was missed, so the new timetable has no earlier times
            return self._moved(cursor, max(now, cursor.due), now, is_continued=True)
        return cursor._replace(timetable=text, next=after(cursor.due))

    def step(self, cursor: Cursor | None, now: int, steady: float) -> Step:
        if cursor is None:  # deleted, or lost in a restore
            return Step(self.begin(None, now))
        self._see(cursor, steady)
        timetable, quiet_seconds = self._timetable, steady - self._changed_at
        is_mine = cursor.timetable == timetable.text
        is_behind = now < cursor.clock - SKEW
        is_asking = cursor.asked_at is not None and cursor.asked_at == self._asked_at
        fits = not is_behind and now < cursor.next + SKEW
        if fits and _rank(cursor, timetable.text) > _rank(cursor, cursor.timetable):
            return Step(cursor._replace(timetable=timetable.text, next=timetable.after(cursor.due)))
        if cursor.asked_at is not None and not is_asking and is_mine and fits:
            if abs(cursor.asked_at - now) > SKEW or cursor.asked_for != timetable.text:
                return Step(cursor._replace(asked_at=None, asked_for=""))
        due, idle = timetable.latest(now), Step(seconds=(timetable.after(now) - now) / MICROSECONDS)
        if (due <= cursor.due and not is_behind) or any(first <= due <= last for first, last in cursor.runs):
            return idle
        agrees = abs(now - cursor.clock - (steady - self._clock_seen_at) * MICROSECONDS) <= SKEW and not is_behind
        if (is_mine and agrees) or (is_asking and quiet_seconds >= ANSWER_SECONDS):
            return Step(self._moved(cursor, due, now, is_continued=agrees or due == cursor.next), due)
        if is_asking:
            return Step(seconds=ANSWER_SECONDS - quiet_seconds)
        if due == self._asked_due and cursor.asked_at is None:
            return idle
        patience = QUIET_SECONDS if cursor.asked_at is None else 2 * ANSWER_SECONDS  # another asker may have died
        if quiet_seconds < patience:
            return Step(seconds=patience - quiet_seconds)
        self._asked_at = now
        return Step(cursor._replace(asked_at=now, asked_for=timetable.text))

    def _see(self, cursor: Cursor, steady: float) -> None:
        if self._seen is None or cursor.clock != self._seen.clock:
            self._clock_seen_at = steady
        if self._seen is not None and cursor != self._seen:
            self._changed_at = steady
        self._seen = cursor

    def note_written(self, cursor: Cursor) -> None:
        """Call it after each write that is known to have succeeded."""
        if cursor.asked_at is not None:
            self._asked_due = self._timetable.latest(cursor.asked_at)

    def _moved(self, cursor: Cursor, due: int, now: int, *, is_continued: bool) -> Cursor:
        """Return the cursor at a new due time. Without `is_continued`, the times in between stay unused."""
        runs: list[list[int]] = []
        for first, last in sorted([*cursor.runs, [min(cursor.due, due) if is_continued else due, due]]):
            if runs and first <= runs[-1][1]:
                runs[-1][1] = max(runs[-1][1], last)
            else:
                runs.append([first, last])
        if len(runs) > RUNS_MAX:
            runs[:2] = [[runs[0][0], runs[1][1]]]
        return Cursor(self._timetable.text, due, self._timetable.after(due), now, runs, begun=cursor.begun)


def _rank(cursor: Cursor, timetable: str) -> int:
    """A newer timetable has a higher one."""
    return cursor.begun.index(timetable) if timetable in cursor.begun else -1


def encode_cursor(cursor: Cursor) -> bytes:
    import json  # late: most programs that import the client do not need it

    return json.dumps(cursor._asdict()).encode()


def decode_cursor(key: bytes, stored: bytes) -> Cursor:
    import json

    try:
        return Cursor(**{name: field for name, field in json.loads(stored).items() if name in Cursor._fields})
    except ValueError, TypeError, AttributeError:
        raise ValueError(f"{key!r} is not the cursor of a schedule: delete it, or choose another name") from None
