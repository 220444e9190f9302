"""A deadline that moves with each request. Starting and cancelling a timer each time would cost much more."""

import asyncio
from collections.abc import Callable
from typing import Any


class Deadline:
    """Calls one action at its time. When the deadline is cleared or moves later, the timer stays and looks again."""

    def __init__(self, loop: Any) -> None:
        self._loop = loop
        self._action: Callable[[], object] | None = None
        self._due_at = 0.0
        self._timer: asyncio.Handle | None = None
        self._timer_at = 0.0

    def set(self, seconds: float, action: Callable[[], object]) -> None:
        """Call `action` after `seconds`, in place of the previous one."""
        self._action = action
        self._due_at = self._loop.time() + seconds
        if self._timer is None or self._due_at < self._timer_at:
            self._start_timer(seconds)

    def clear(self) -> None:
        self._action = None

    def close(self) -> None:
        """Clear the deadline, and leave nothing in the loop."""
        self._action = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _start_timer(self, seconds: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = self._due_at
        self._timer = self._loop.call_later(seconds, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        action = self._action
        if action is None:
            return
        if self._due_at > self._timer_at:
            self._start_timer(max(0.0, self._due_at - self._loop.time()))
        else:
            self._action = None
            action()
