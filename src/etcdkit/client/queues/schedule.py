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
  * A holder that has begun since the last due time has seen nothing, so it reads the cursor's timer: a lease that is
    never renewed. Its remaining TTL tells how much time has passed. A new leader or a restore can only raise that TTL,
    so the timer may fail to confirm a right clock, but it never confirms a fast one.
  * Without a timer's word, a slow clock may refuse a right one. So a refused holder asks again, and adds the jobs that
    were refused if it takes over.
"""

__lazy_modules__ = ["json"]  # most programs that import the client do not need it

import json
from collections.abc import Sequence
from enum import Enum, auto
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from etcdkit.client.queues.format import MICROSECONDS

if TYPE_CHECKING:  # a member reads cursors, but has no use for timetables
    from etcdkit.client.queues.timetable import Timetable

# Clocks agree if they differ by no more than this.
SKEW: Final = 60 * MICROSECONDS
# A holder asks only if the cursor has not changed for this long, and then waits this long for a refusal.
QUIET_SECONDS: Final = 1.0
ANSWER_SECONDS: Final = 2.0
# A refused holder asks again after a pause, which doubles up to the limit: a fast clock is refused for ever.
ASK_AGAIN_SECONDS_FIRST: Final = 10.0
ASK_AGAIN_SECONDS_MAX: Final = 600.0
# It remembers this many refused times. If its clock is the wrong one, this many jobs come early when it takes over.
ASKED_TIMES_MAX: Final = 16
# A timer outlasts the next due time by once to twice this time. So a frequent schedule seldom needs a new one.
TIMER_MARGIN: Final = 600 * MICROSECONDS
# Beyond that, the two earliest runs are joined.
RUNS_MAX: Final = 16
# The order of this many timetables is kept. Any other one counts as older than those.
TIMETABLES_MAX: Final = 8


class Cursor(NamedTuple):
    """Times are microseconds since 1970."""

    timetable: str
    due: int  # the last due time; or when the timetable was set
    next: int  # the due time after that
    clock: int  # the time of the holder that wrote `due`
    # The first and last time of each period that is dealt with, sorted; more than one after a jump.
    runs: list[list[int]]
    asked_at: int | None = None  # the time of a holder that wants to take over
    asked_for: str = ""  # its timetable
    begun: Sequence[str] = ()  # the timetables with which holders have begun, the newest one last
    job_id: str | None = None  # of the last job, if jobs must not overlap
    timer: int = 0  # the ID of a lease without keys; 0: none
    timer_ends: int = 0  # when that lease expires, by a clock that agrees with `clock`

    def covers(self, due: int) -> bool:
        """Return whether that time is dealt with."""
        return any(first <= due <= last for first, last in self.runs)

    def is_ahead_of(self, now: int) -> bool:
        return now < self.clock - SKEW

    def fits(self, now: int) -> bool:
        """Return whether a clock that shows this time can be right, if the cursor's is and no time was missed."""
        return not self.is_ahead_of(now) and now < self.next + SKEW

    def find_timer_ttl(self) -> int | None:
        """Return the TTL of a new timer, in seconds; None if the present one lasts long enough."""
        needed = max(self.next, self.clock) + TIMER_MARGIN
        return None if self.timer_ends >= needed else (needed + TIMER_MARGIN - self.clock) // MICROSECONDS

    def with_timer(self, lease: int, ttl: int) -> Cursor:
        """The lease was granted after `clock`."""
        return self._replace(timer=lease, timer_ends=self.clock + ttl * MICROSECONDS)


class Step(NamedTuple):
    """Write `cursor`, with a job if there is a `due` time. Without a cursor, wait that long for a change."""

    cursor: Cursor | None = None
    due: int | None = None
    seconds: float = 0.0


class State(Enum):
    """Where one holder stands, given the cursor and its clock."""

    FOLLOWING = auto()  # nothing is due
    KEEPING = auto()  # a time is due, and it may add the job without asking
    RECLAIMING = auto()  # an older timetable has the cursor
    REFUSING = auto()  # a holder with another clock or timetable has asked
    LISTENING = auto()  # a time is due, and it leaves the job to a better holder for a moment
    ASKING = auto()  # it waits for a refusal
    REFUSED = auto()  # it waits until it may ask again
    TAKING_OVER = auto()  # no refusal has come


class Planner:
    """For one holder. `now` is the time of its clock; `steady` is that of `time.monotonic`."""

    def __init__(self, timetable: Timetable) -> None:
        self._timetable = timetable
        self._seen: Cursor | None = None
        self._changed_at = -inf  # when the cursor was last seen to change
        self._clock_seen_at = 0.0  # when its `clock` was first seen; earlier if its timer says so
        self.timer = 0  # the last one that was read
        self._timer_ends_at = inf  # when that one expires, at the latest
        self._asked_at: int | None = None
        self._asked_due: int | None = None  # the due time of its last question
        self._asked_times: list[int] = []  # the due times that it has asked for, and that have no job yet; sorted
        self._pause_seconds = 0.0  # between its last question and the next one for the same due time
        self._asked_steady = -inf  # when it has last asked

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
        timetable, latest, quiet_seconds = self._timetable, self._timetable.latest(now), steady - self._changed_at
        if self._asked_at is not None and not _is_same_clock(self._asked_at, now, steady - self._asked_steady):
            self._asked_times = []  # its clock was set, so those were times of a wrong one
        self._asked_times = [due for due in self._asked_times if cursor.due < due <= latest and not cursor.covers(due)]
        idle_seconds = (timetable.after(now) - now) / MICROSECONDS
        match self._find_state(cursor, latest, now, steady):
            case State.FOLLOWING:
                return Step(seconds=idle_seconds)
            case State.RECLAIMING:
                return Step(cursor._replace(timetable=timetable.text, next=timetable.after(cursor.due)))
            case State.REFUSING:
                return Step(cursor._replace(asked_at=None, asked_for=""))
            case State.KEEPING | State.TAKING_OVER:
                due = min(self._asked_times, default=latest)
                agrees = self._agrees(cursor, now, steady)
                moved = self._moved(cursor, due, now, is_continued=agrees or due == cursor.next)
                return Step(moved._replace(timer=cursor.timer, timer_ends=cursor.timer_ends) if agrees else moved, due)
            case State.ASKING:
                return Step(seconds=ANSWER_SECONDS - quiet_seconds)
            case State.REFUSED:
                return Step(seconds=min(idle_seconds, self._asked_steady + self._pause_seconds - steady))
            case State.LISTENING:
                # Another asker may have died.
                left_seconds = (QUIET_SECONDS if cursor.asked_at is None else 2 * ANSWER_SECONDS) - quiet_seconds
                if left_seconds > 0:
                    return Step(seconds=left_seconds)
                self._asked_at, self._asked_steady = now, steady
                return Step(cursor._replace(asked_at=now, asked_for=timetable.text))

    def _find_state(self, cursor: Cursor, due: int, now: int, steady: float) -> State:
        text = self._timetable.text
        if cursor.fits(now) and _rank(cursor, text) > _rank(cursor, cursor.timetable):
            return State.RECLAIMING
        is_own_question = cursor.asked_at is not None and cursor.asked_at == self._asked_at
        if cursor.asked_at is not None and not is_own_question and cursor.timetable == text and cursor.fits(now):
            if abs(cursor.asked_at - now) > SKEW or cursor.asked_for != text:
                return State.REFUSING
        if (due <= cursor.due and not cursor.is_ahead_of(now)) or cursor.covers(due):
            return State.FOLLOWING
        if cursor.timetable == text and self._agrees(cursor, now, steady):
            return State.KEEPING
        if is_own_question:
            return State.TAKING_OVER if steady - self._changed_at >= ANSWER_SECONDS else State.ASKING
        if cursor.asked_at is None and due == self._asked_due and steady < self._asked_steady + self._pause_seconds:
            return State.REFUSED
        return State.LISTENING

    def _agrees(self, cursor: Cursor, now: int, steady: float) -> bool:
        """Return whether it has seen the cursor's `clock` at about that time of its own clock."""
        return _is_same_clock(cursor.clock, now, steady - self._clock_seen_at) and not cursor.is_ahead_of(now)

    def _see(self, cursor: Cursor, steady: float) -> None:
        if self._seen is None or cursor.clock != self._seen.clock:
            self._clock_seen_at = steady
        if cursor.timer and cursor.timer == self.timer:
            written_at = self._timer_ends_at - (cursor.timer_ends - cursor.clock) / MICROSECONDS
            self._clock_seen_at = min(self._clock_seen_at, written_at)
        if self._seen is not None and cursor != self._seen:
            self._changed_at = steady
        self._seen = cursor

    def note_timer(self, timer: int, ttl: int, steady: float) -> None:
        """Call it before a step whose cursor has another `timer`. The TTL of an ended lease is negative."""
        self.timer, self._timer_ends_at = timer, steady + ttl if ttl >= 0 else inf

    def note_written(self, cursor: Cursor) -> None:
        """Call it after each write that is known to have succeeded."""
        if cursor.asked_at is not None:
            due = self._timetable.latest(cursor.asked_at)
            doubled_seconds = min(2 * self._pause_seconds, ASK_AGAIN_SECONDS_MAX)
            self._pause_seconds = doubled_seconds if due == self._asked_due else ASK_AGAIN_SECONDS_FIRST
            self._asked_due = due
            if cursor.timetable == self._timetable.text:  # the times of a refused timetable are not owed
                self._asked_times = sorted({*self._asked_times, due})[-ASKED_TIMES_MAX:]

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
        return Cursor(
            self._timetable.text, due, self._timetable.after(due), now, runs, begun=cursor.begun, job_id=cursor.job_id
        )


def _is_same_clock(earlier: int, now: int, elapsed_seconds: float) -> bool:
    return abs(now - earlier - elapsed_seconds * MICROSECONDS) <= SKEW


def _rank(cursor: Cursor, timetable: str) -> int:
    """A newer timetable has a higher one."""
    return cursor.begun.index(timetable) if timetable in cursor.begun else -1


def encode_cursor(cursor: Cursor) -> bytes:
    return json.dumps(cursor._asdict()).encode()


def decode_cursor(key: bytes, stored: bytes) -> Cursor:
    try:
        return Cursor(**{name: field for name, field in json.loads(stored).items() if name in Cursor._fields})
    except ValueError, TypeError, AttributeError:
        raise ValueError(f"{key!r} is not the cursor of a schedule: delete it, or choose another name") from None
