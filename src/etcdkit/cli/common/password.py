"""Reads new passwords: asks twice on a terminal, or reads one word from standard input.

If standard input is not a terminal, the prompts are printed anyway, and the answers read from it: scripts pipe both
answers in.
"""

from __future__ import annotations

import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from etcdkit.base.go.text import to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, Exit

# The position of lflag in the list of `termios.tcgetattr`.
LOCAL_MODES: Final = 3


def read_password(name: str, *, interactive: bool) -> bytes:
    """Return the new password for `name`."""
    if not interactive:
        return (sys.stdin.buffer.readline().split() or [b""])[0]
    first = ask(f"Password of {name}: ")
    if not first:
        raise Exit(BAD_ARGS, "empty password")
    if first != ask(f"Type password of {name} again for confirmation: "):
        raise Exit(BAD_ARGS, "given passwords are different")
    return first


def ask(question: str) -> bytes:
    """Ask for one line without showing the input."""
    if sys.stdin.isatty():
        try:
            return _ask_terminal(question)
        except EOFError:
            raise Exit(BAD_ARGS, "failed to ask password: EOF") from None
    sys.stdout.write(question)
    sys.stdout.flush()
    line = sys.stdin.buffer.readline()
    sys.stdout.write("\n")
    sys.stdout.flush()
    return line.rstrip(b"\r\n")


def _ask_terminal(question: str) -> bytes:
    """`getpass` decodes by the locale, so it refuses or changes some bytes. Only Windows' console gives text."""
    if sys.platform == "win32":
        from getpass import getpass

        return to_bytes(getpass(question, stream=sys.stdout))
    with _hidden_input():
        print(question, end="", flush=True)
        line = sys.stdin.buffer.readline()
    print(flush=True)
    if not line:
        raise EOFError
    return line.rstrip(b"\r\n")


@contextmanager
def _hidden_input() -> Iterator[None]:
    """Turn the terminal's echo off. Ctrl-C may end the process without any clean-up, so it restores the echo first."""
    import termios

    before, handler = termios.tcgetattr(sys.stdin), signal.getsignal(signal.SIGINT)
    is_interruptible = handler != signal.SIG_IGN and threading.current_thread() is threading.main_thread()
    silent = list(before)
    silent[LOCAL_MODES] &= ~termios.ECHO

    def restore() -> None:
        termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, before)
        if is_interruptible:
            signal.signal(signal.SIGINT, handler)

    def interrupt(*_: object) -> None:
        restore()
        signal.raise_signal(signal.SIGINT)

    if is_interruptible:
        signal.signal(signal.SIGINT, interrupt)
    try:
        termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, silent)
        yield
    finally:
        restore()
