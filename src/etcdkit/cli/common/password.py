"""Reads new passwords: asks twice on a terminal, or reads one word from standard input.

If standard input is not a terminal, the prompts are printed anyway, and the answers read from it: scripts pipe both
answers in.
"""

__lazy_modules__ = ["getpass"]

import os
import signal
import sys
from getpass import getpass

from etcdkit.cli.common.exits import BAD_ARGS, Exit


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
        return _ask_terminal(question)
    sys.stdout.write(question)
    sys.stdout.flush()
    line = sys.stdin.buffer.readline()
    sys.stdout.write("\n")
    sys.stdout.flush()
    return line.rstrip(b"\r\n")


def _ask_terminal(question: str) -> bytes:
    # Ctrl-C usually ends the process at once. Here it must raise first, so that `getpass` restores the echo.
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        return os.fsencode(getpass(question, sys.stdout))
    except EOFError:
        print()
        raise Exit(BAD_ARGS, "failed to ask password: EOF") from None
    except UnicodeError:
        print()
        raise Exit(BAD_ARGS, "failed to ask password: it is no text in the locale's encoding; use a pipe") from None
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, handler)
        signal.raise_signal(signal.SIGINT)
        raise
    finally:
        sys.stdout.flush()  # the end of the prompt's line; results are written past this buffer
        signal.signal(signal.SIGINT, handler)
