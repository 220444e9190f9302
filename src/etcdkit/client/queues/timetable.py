"""The due times of a schedule, in microseconds since 1970."""

__lazy_modules__ = ["zoneinfo"]  # it is slow to import

import re
from bisect import bisect_right
from datetime import UTC, datetime, tzinfo
from typing import Final, Protocol
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from etcdkit.client.durations import Duration, to_seconds
from etcdkit.client.queues.format import MICROSECONDS

EVERY_SECONDS_MIN: Final = 0.001
EVERY_SECONDS_MAX: Final = 100 * 365 * 86_400
# No cron expression has a longer gap: 29 February falls on each day of the week within 40 years.
CRON_GAP_SECONDS_MAX: Final = 41 * 366 * 86_400
CRON_FIELDS: Final = 5
CRON_NICKNAMES: Final = frozendict(
    {
        "@hourly": "0 * * * *",
        "@daily": "0 0 * * *",
        "@midnight": "0 0 * * *",
        "@weekly": "0 0 * * 0",
        "@monthly": "0 0 1 * *",
        "@yearly": "0 0 1 1 *",
        "@annually": "0 0 1 1 *",
    }
)
# Sunday is both 0 and 7. At the end of a range that begins on another day, it is 7.
_RANGE_TO_SUNDAY: Final = r"(?i)\b(mon|tue|wed|thu|fri|sat|[1-6])-(sun|0)\b"


class Timetable(Protocol):
    text: str  # equal for equal timetables

    def after(self, time: int) -> int:
        """Return the first due time after that one."""

    def latest(self, time: int) -> int:
        """Return the last due time that is not after that one."""


class Interval:
    def __init__(self, seconds: float) -> None:
        if not EVERY_SECONDS_MIN <= seconds <= EVERY_SECONDS_MAX:
            raise ValueError(f"every must be between {EVERY_SECONDS_MIN} seconds and 100 years, not {seconds} seconds")
        self._period = round(seconds * MICROSECONDS)
        self.text = f"every {self._period} us"

    def after(self, time: int) -> int:
        return self.latest(time) + self._period

    def latest(self, time: int) -> int:
        return time - time % self._period


class Cron:
    """As in Debian's cron, a fixed time that a change of daylight saving time skips or repeats is due once."""

    def __init__(self, expression: str, zone: tzinfo) -> None:
        try:
            from cronsim import CronSim, CronSimError  # it is an extra
        except ModuleNotFoundError:
            raise ModuleNotFoundError("cron= needs the package cronsim: install etcdkit with its extra cron") from None
        self._times = CronSim
        self._expression = _normalize(expression)
        self._zone = zone
        self.text = f"{self._expression} in {zone}"
        try:
            next(CronSim(self._expression, datetime.now(zone)))
        except (CronSimError, StopIteration) as error:
            raise ValueError(f"invalid cron expression {expression!r}: {str(error) or 'it is never due'}") from None

    def after(self, time: int) -> int:
        return self._after_second(time // MICROSECONDS) * MICROSECONDS

    def latest(self, time: int) -> int:
        """It is derived from `after`, so that the two agree when the offset of the zone changes."""
        now, span = time // MICROSECONDS, 1
        while self._after_second(now - span) > now and span < CRON_GAP_SECONDS_MAX:
            span *= 2
        seconds = range(now - span, now)
        return (seconds.start + bisect_right(seconds, now, key=self._after_second)) * MICROSECONDS

    def _after_second(self, second: int) -> int:
        # In the second pass of a repeated hour, cronsim begins with times of the first pass.
        times = self._times(self._expression, datetime.fromtimestamp(second, self._zone))
        return next(due for time in times if (due := int(time.timestamp())) > second)


def _normalize(expression: str) -> str:
    """Return a crontab's expression as the five fields that cronsim reads."""
    fields = CRON_NICKNAMES.get(expression.strip().lower(), expression).split()
    if len(fields) != CRON_FIELDS:
        # With a sixth field, cronsim ignores daylight saving time, and programs differ on where the seconds stand.
        raise ValueError(
            f"invalid cron expression {expression!r}: write five fields (minute, hour, day, month, day of the week), "
            f"or one of {', '.join(CRON_NICKNAMES)}. For seconds, use every="
        )
    return " ".join([*fields[:-1], re.sub(_RANGE_TO_SUNDAY, r"\1-7", fields[-1])])


def make_timetable(every: Duration | None, cron: str | None, timezone: str | tzinfo | None) -> Timetable:
    """Check the arguments of `queue.schedule`."""
    if (every is None) == (cron is None):
        raise ValueError("give either every or cron")
    if every is not None:
        if timezone is not None:
            raise ValueError("timezone belongs to cron: every counts plain seconds")
        return Interval(to_seconds(every, "every"))
    if not isinstance(cron, str):
        raise TypeError(f"cron must be text, not {type(cron).__name__}")
    # A zone of pytz keeps its offset when a time moves past a change of daylight saving time, so only its name is used.
    if isinstance(timezone, tzinfo) and isinstance(name := getattr(timezone, "zone", None), str):
        timezone = name
    if isinstance(timezone, str):
        try:
            timezone = ZoneInfo(timezone)
        except ZoneInfoNotFoundError, ValueError, OSError:
            advice = "use a name such as 'Europe/Berlin', and install etcdkit with its extra cron, which brings tzdata"
            raise ValueError(f"unknown timezone {timezone!r}: {advice}") from None
    if not (timezone is None or isinstance(timezone, tzinfo)):
        raise TypeError(f"timezone must be a name or a tzinfo, not {type(timezone).__name__}")
    return Cron(cron, timezone or UTC)
