"""Exit codes of API 2, and the exception that carries one to `main`.

Upstream: etcdctl/ctlv2/command/error.go. Most commands for members, users and roles use 1 for every error.
"""

import os
import signal
from typing import Final

OK: Final = 0
BAD_ARGS: Final = 1
BAD_CONNECTION: Final = 2
NO_HELP_TOPIC: Final = 3
SERVER_ERROR: Final = 4
NOT_HEALTHY: Final = 5


class Failure(Exception):
    """End the program with `code`, after writing `text`, with its own line ends, to standard error."""

    def __init__(self, code: int, text: str = "") -> None:
        super().__init__(text)
        self.code = code
        self.text = text


def error_line(code: int, error: Exception | str) -> Failure:
    """Return the failure with a line `Error:  <error>`, followed by the error's details if it has any."""
    details = getattr(error, "details", "")
    return Failure(code, f"Error:  {error}\n" + (f"{details}\n" if details else ""))


def plain_line(error: Exception | str) -> Failure:
    """Return the failure with only the text, and code 1."""
    return Failure(BAD_ARGS, f"{error}\n")


def server_error_line(error: Exception) -> Failure:
    """Return the failure of a command for keys that the cluster did not execute."""
    return error_line(SERVER_ERROR, error)


def end_well_when_interrupted() -> None:
    """Make Ctrl-C end the process with 0, for commands that run until then. They must flush standard output."""
    signal.signal(signal.SIGINT, lambda *_: os._exit(OK))
