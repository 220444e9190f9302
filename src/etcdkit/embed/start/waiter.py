"""Repeats a step of the start until it succeeds, and says why the member waits."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.base.throttle import Throttle

# The pause between attempts grows: each one may cost the cluster a login and a refused entry.
RETRY_SECONDS_FIRST: Final = 0.3
RETRY_SECONDS_MAX: Final = 3.0
RETRY_GROWTH: Final = 1.2
# The same reason for waiting is logged again after this time.
REMIND_SECONDS: Final = 30.0


class MustWait(Exception):
    """A step is not possible now. `str()` says why, for the operator."""


class Waiter:
    """`on_change` gets each new `status`."""

    def __init__(self, log: logging.Logger, on_change: Callable[[str], None] = lambda status: None) -> None:
        self._log = log
        self._on_change = on_change
        self.status = ""  # one line on why the member waits; empty if it does not

    def set_status(self, status: str) -> None:
        status = " ".join(status.split())  # peers have written parts of it
        if status != self.status:
            self.status = status
            self._on_change(status)

    async def repeat[ResultT](
        self,
        step: Callable[[], Awaitable[ResultT]],
        text: str,
        *,
        pause_seconds_max: float = RETRY_SECONDS_MAX,
        advice: str = "",
    ) -> ResultT:
        """Run `step` until it raises no MustWait. `text` says what the member waits for."""
        clock, fields = asyncio.get_running_loop().time, {"advice": advice} if advice else {}
        logged, throttle, pause = "", Throttle(REMIND_SECONDS), min(RETRY_SECONDS_FIRST, pause_seconds_max)
        while True:
            try:
                result = await step()
            except MustWait as reason:
                self.set_status(". ".join(filter(None, [f"{text}: {reason}", advice])))
                if throttle.allow(clock(), is_new=str(reason) != logged):
                    logged = str(reason)
                    log_warn(self._log, text, reason=logged, **fields)
            else:
                self.set_status("")
                return result
            await asyncio.sleep(pause)
            pause = min(pause * RETRY_GROWTH, pause_seconds_max)
