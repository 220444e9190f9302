"""Logs the progress of a start that takes long.

A start blocks the event loop, so a thread writes the lines. The steps only note how far they are. Between steps nothing
is logged: a member that waits for its peers says so itself.
"""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from etcdkit.base.log import Duration, log_info

# Before the first line, and between two lines.
INTERVAL_SECONDS: Final = 10.0


class StartProgress:
    """The step of one start. Outside of `reporting`, it only takes notes."""

    def __init__(self) -> None:
        self._fields: dict[str, object] = {}  # replaced and never changed, because the thread reads it
        self.on_report: Callable[[], None] = lambda: None  # called on the thread

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Name the work of the block. Steps may be nested."""
        outer, self._fields = self._fields, {"step": name}
        try:
            yield
        finally:
            self._fields = outer

    def note(self, **counts: int) -> None:
        """Note how far the current step is."""
        self._fields = {**self._fields, **counts}

    @contextmanager
    def reporting(self, log: logging.Logger) -> Iterator[None]:
        """Log the current step at intervals, until the block ends."""
        began, ended = time.monotonic(), threading.Event()

        def report() -> None:
            while not ended.wait(INTERVAL_SECONDS):
                if fields := self._fields:
                    log_info(log, "still starting", **fields, took=Duration(round(time.monotonic() - began)))
                    self.on_report()

        thread = threading.Thread(target=report, name="start progress", daemon=True)
        with suppress(RuntimeError):  # the start does not need the thread
            thread.start()
        try:
            yield
        finally:
            ended.set()
            if thread.is_alive():
                thread.join()
