"""Catches SIGTERM and Ctrl+C for the time of a block, and then restores the program's own handlers.

The blocks of several tasks may overlap in any order. The first one installs the handlers, the last one restores them,
and a signal reaches all of them. A forked process gets the program's handlers back: nothing waits there, so it would
ignore `terminate`.
"""

import os
import signal
import threading
from typing import Any, Final, Protocol
from weakref import WeakSet

SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)
# Only the main thread uses these.
_OPEN: Final[set[StopSignals]] = set()
_REPLACED: Final[dict[int, Any]] = {}


class Stoppable(Protocol):
    def _begin_grace(self) -> None:
        """Take no more jobs. Any thread may call it, at any time."""


# The workers of both clients, which a signal stops together.
STOPPABLE: Final[WeakSet[Stoppable]] = WeakSet()


class StopSignals:
    """Outside the main thread it does nothing, because Python allows no handlers there."""

    def __init__(self) -> None:
        self.has_arrived = False

    def __enter__(self) -> StopSignals:
        if threading.current_thread() is threading.main_thread():
            _OPEN.add(self)
            for number in SIGNALS:
                # None is a handler that C code has installed, and that Python could not restore.
                if number not in _REPLACED and signal.getsignal(number) is not None:
                    _REPLACED[number] = signal.signal(number, _note_signal)
        return self

    def __exit__(self, *exc_info: object) -> None:
        if self in _OPEN:
            _OPEN.remove(self)
            if not _OPEN:
                _restore()


def _restore() -> None:
    _OPEN.clear()
    while _REPLACED:
        signal.signal(*_REPLACED.popitem())


def _note_signal(*details: object) -> None:
    for block in _OPEN:
        block.has_arrived = True


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_restore)
