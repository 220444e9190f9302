"""A command that etcdctl runs for the user. It is started as in Go, and failures have Go's texts.

Its standard input is empty; its output and errors go where those of etcdctl go.
"""

import shutil
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from etcdkit.base.go.text import quote_text, to_bytes, to_system_text
from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.common.inherited import CLOSE_FDS

# Go's exit code of a command that was ended by a signal is -1.
SIGNALED: Final = 255


class ChildError(Exit):
    """The command could not be started, or it failed. The exit code is that of the command, if it has one."""


def run_child(command: Sequence[str], environment: Mapping[str, str]) -> None:
    """Run the command until it ends. Raise ChildError."""
    check_exit_code(start_child(command, environment).wait())


def start_child(
    command: Sequence[str], environment: Mapping[str, str], prepare: Callable[[], object] | None = None
) -> subprocess.Popen[bytes]:
    """`prepare` runs in the new process, before the program. With it, this process must have only one thread."""
    command = [to_system_text(to_bytes(word)) for word in command]
    variables = {name: to_system_text(to_bytes(value)) for name, value in environment.items()}
    program = command[0]
    # A name without a slash is looked up in $PATH.
    path = program if "/" in program else shutil.which(program, path=variables.get("PATH"))
    if path is None:
        raise ChildError(ERROR, f"exec: {quote_text(program)}: executable file not found in $PATH")
    try:
        return subprocess.Popen(
            command, executable=path, env=variables, stdin=subprocess.DEVNULL, close_fds=CLOSE_FDS, preexec_fn=prepare
        )
    except OSError as error:
        raise ChildError(ERROR, f"fork/exec {path}: {(error.strerror or '').lower()}") from None


def check_exit_code(code: int) -> None:
    if code < 0:
        raise ChildError(SIGNALED, f"signal: {(signal.strsignal(-code) or str(-code)).lower()}")
    if code > 0:
        raise ChildError(code, f"exit status {code}")
