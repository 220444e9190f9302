"""Progress bar of `check`, in the form that etcdctl's has: counters, bar, percentage, time.

     4114 / 10000 Boooooooooooooooooooooom                         !  41.14% 00m06s

The time is an estimate of what is left; at the end, it is what the run took. The bar fills the width of the terminal;
without one there are only the figures.

Upstream: gopkg.in/cheggaaa/pb.v1.
"""

import os
from math import ceil
from typing import Final

from etcdkit.base.go.duration import format_nanoseconds

REFRESH_SECONDS: Final = 0.2


class ProgressBar:
    """Texts for one run that began at `began` (time.monotonic). The program prints them, each over the last one."""

    def __init__(self, total: int, *, began: float, columns: int) -> None:
        self._total = total
        self._began = began
        self._columns = columns
        self._done = 0
        self._changed_at = began

    def text(self, done: int, now: float) -> str:
        """Return the bar while it moves."""
        if done != self._done:
            self._done, self._changed_at = done, now
        return self._text(self._estimate(now))

    def last_text(self, done: int, now: float) -> str:
        """Return the bar at its end, with a newline."""
        self._done = done
        return self._text(" " + format_nanoseconds(int(now - self._began) * 1_000_000_000)) + "\n"

    def _estimate(self, now: float) -> str:
        if not self._done:
            return ""
        seconds_each = (self._changed_at - self._began) / self._done
        left = int((self._total - self._done) * seconds_each - (now - self._changed_at))
        hours = f"{left // 3600}h" if left > 3600 else ""
        return f" {hours}{left % 3600 // 60:02d}m{left % 60:02d}s" if left > 0 else ""

    def _text(self, time: str) -> str:
        counters = f" {self._done} / {self._total} "
        share = f" {100 * self._done / self._total:6.2f}%"
        room = self._columns - len(counters) - len(share) - len(time) - len("B!")
        text = counters + (self._bar(room) if room > 0 else "") + share + time
        return "\r" + text.ljust(self._columns)

    def _bar(self, room: int) -> str:
        filled = min(ceil(self._done / self._total * room), room)
        if filled == room:
            return f"B{'o' * room}!"
        return f"B{'o' * (filled - 1) + 'm' if filled else ''}{' ' * (room - filled)}!"


def terminal_columns() -> int:
    """Return the width of the terminal, even if the output goes elsewhere; 0 without one."""
    try:
        terminal = os.open("/dev/tty", os.O_RDONLY)
    except OSError:
        return 0
    try:
        return os.get_terminal_size(terminal).columns
    except OSError:
        return 0
    finally:
        os.close(terminal)
