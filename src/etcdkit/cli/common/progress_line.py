"""Tells on standard error how far a long command is: in one line on a terminal, else in a line now and then."""

import sys
import time
from typing import Final

TERMINAL_SECONDS: Final = 0.5
LOG_SECONDS: Final = 5.0


class ProgressLine:
    def __init__(self, terminal_seconds: float = TERMINAL_SECONDS) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._pause_seconds = terminal_seconds if self._is_terminal else LOG_SECONDS
        self._due = time.monotonic() + self._pause_seconds
        self._width = 0

    @property
    def is_due(self) -> bool:
        return time.monotonic() >= self._due

    def show(self, text: str) -> None:
        if self.is_due:
            self._due = time.monotonic() + self._pause_seconds
            self._write(text)

    def close(self) -> None:
        if self._width:
            self._write("")

    def _write(self, text: str) -> None:
        if self._is_terminal:
            sys.stderr.write(f"{text:{self._width}}\r")
            self._width = len(text)
        else:
            sys.stderr.write(f"{text}\n")
        sys.stderr.flush()
