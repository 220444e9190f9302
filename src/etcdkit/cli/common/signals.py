"""Lets a signal end the program at once and silently, also as process 1 of a container."""

import os
import signal
from typing import Final

# The status of upstream's programs in this case.
EXIT_SIGNALED: Final = 2


def exit_on_interrupt() -> None:
    """Replace Python's KeyboardInterrupt, for a command that has nothing to clean up."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    _handle_as_process_one(signal.SIGINT)


def exit_on_termination() -> None:
    """Call this first in each program. A command that must clean up installs its own handler later."""
    _handle_as_process_one(signal.SIGTERM)


def _handle_as_process_one(number: signal.Signals) -> None:
    """The kernel drops a signal to process 1 unless it has a handler."""
    if os.getpid() == 1:
        signal.signal(number, lambda *_: os._exit(EXIT_SIGNALED))
