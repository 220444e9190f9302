"""How long a test waits for what must come: the one limit for every such wait, and the functions that wait.

It only ends tests that would hang; it never says how fast something has to be. A machine whose cores are all busy may
need minutes for what usually takes a second, so the number is large. It stays below pytest's own limit for a test
(`timeout` in pyproject.toml), so that a test ends with its own message.
"""

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import Final, Protocol

PATIENCE_SECONDS: Final = 240.0
# A package index may be far away, and a busy machine takes minutes to install and compile. As much as pytest allows.
INSTALL_SECONDS: Final = 540.0
PAUSE_SECONDS_MIN: Final = 0.05
PAUSE_SECONDS_MAX: Final = 1.0


class _Process(Protocol):
    def poll(self) -> int | None: ...


def wait_until[Found](
    condition: Callable[[], Found | None],
    what: str | Callable[[], object] = "the condition",
    *,
    ignoring: type[Exception] | tuple[type[Exception], ...] = (),
    needs: _Process | None = None,
    pause_seconds: float | None = None,
) -> Found:
    """Return the first true result of `condition`. Fail after PATIENCE_SECONDS, or when the process `needs` has ended.

    The errors in `ignoring` count as false. `what` goes into the message; a function is called only then.
    """
    began_at = time.monotonic()
    deadline = began_at + PATIENCE_SECONDS
    last: object
    while True:
        asked_at = time.monotonic()
        # Asked first: the process may fulfil the condition just before it ends.
        code = needs.poll() if needs else None
        try:
            last = found = condition()
            if found:
                return found
        except ignoring as error:
            last = error
        if code is not None or time.monotonic() > deadline:
            why = f"{PATIENCE_SECONDS} s are over" if code is None else f"the process ended with {code}"
            raise AssertionError(f"{why}, last result {last!r}; waited for: {what() if callable(what) else what}")
        time.sleep(_choose_pause(began_at, asked_at) if pause_seconds is None else pause_seconds)


def _choose_pause(began_at: float, asked_at: float) -> float:
    """An expensive condition, such as a command, must not take a core for a long wait. That costs a tenth more time."""
    now = time.monotonic()
    return max(PAUSE_SECONDS_MIN, min(4 * (now - asked_at), (now - began_at) / 10, PAUSE_SECONDS_MAX))


async def until(condition: Callable[[], object], *, pause_seconds: float = 0.005) -> None:
    """`wait_until` for a test in an event loop. The condition may be a coroutine function."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (await found if inspect.isawaitable(found := condition()) else found):
        assert time.monotonic() < deadline, "the condition never held"
        await asyncio.sleep(pause_seconds)
