"""Reads new passwords: asks twice on a terminal, or reads one word from standard input.

If standard input is not a terminal, the prompts are printed anyway, and the answers read from it: scripts pipe both
answers in.
"""

from __future__ import annotations

import sys
from typing import Final

from etcdkit.base.go_text import to_bytes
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
    import termios

    before = termios.tcgetattr(sys.stdin)
    silent = list(before)
    silent[LOCAL_MODES] &= ~termios.ECHO
    termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, silent)
    try:
        print(question, end="", flush=True)
        line = sys.stdin.buffer.readline()
    finally:
        termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, before)
    print(flush=True)
    if not line:
        raise EOFError
    return line.rstrip(b"\r\n")
