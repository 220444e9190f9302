"""etcdctl: finds the command, parses its flags, runs it, and exits with its code.

    words > tree.find > flags.parse > command/<module>.run(session) > exit code

With ETCDCTL_API=2 it is a different program, `etcdkit.cli.etcdctl2`.

It must start fast: this module imports only what every command needs. The command's own module imports the rest.
It needs only the client's libraries; commands that work on files of a server name what is missing for them.
"""

__lazy_modules__ = [
    "etcdkit.cli.common.completion",
    "etcdkit.cli.etcdctl.help",
    "etcdkit.cli.etcdctl2.main",
    "etcdkit.cli.etcdctl2.table",
    "etcdkit.embed.libraries",
]

import gc
import os
import sys
from typing import Final, NoReturn

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.completion import print_choices
from etcdkit.cli.common.exits import ERROR, OK, Exit
from etcdkit.cli.common.flags import FlagError, FlagSet
from etcdkit.cli.common.output import die_of_closed_output, print_error
from etcdkit.cli.common.session import read_arguments, read_environment
from etcdkit.cli.common.signals import exit_on_interrupt, exit_on_termination
from etcdkit.cli.common.tree import Command, UnknownCommand, find
from etcdkit.cli.etcdctl.help import usage_text
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import CONTEXT, ROOT, ROOT_FLAGS, flags_of, inherited_flags
from etcdkit.cli.etcdctl2.main import run as run_api_2
from etcdkit.cli.etcdctl2.table import COMMANDS
from etcdkit.embed.libraries import advice_for

API_VARIABLE: Final = "ETCDCTL_API"
NO_CURRENT_CONTEXT: Final = "\nThere is no current context: pass --context=NAME, or export ETCDCTL_CONTEXT=NAME."
# About the number of objects that the imports of a short command make: a collection would find no garbage among them.
COLLECTION_THRESHOLD: Final = 20_000


def main() -> int:
    """Run etcdctl with the process's arguments; return the exit code."""
    gc.set_threshold(COLLECTION_THRESHOLD)
    exit_on_interrupt()
    exit_on_termination()
    die_of_closed_output()
    if sys.stdin is None:  # The shell closed it: `etcdctl ... <&-`.
        sys.stdin = open(os.devnull)  # noqa: SIM115
    try:
        return _run_api(os.environ.pop(API_VARIABLE, ""))
    except ModuleNotFoundError as error:
        print_error(f"Error: {advice_for(error)}\n")
        return ERROR
    except Exception as error:
        if "--debug" in sys.argv:
            raise
        print_error(f"Error: {describe(error)}\n")
        _end(ERROR)


def describe(error: BaseException) -> str:
    """Return one line for a failure that its command has no text for."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, Exit | EtcdError):
        return error.text or "failed"
    if isinstance(error, OSError) and error.strerror:
        files = " ".join(str(name) for name in (error.filename, error.filename2) if name is not None)
        return f"{files}{': ' if files else ''}{error.strerror.lower()}"
    if isinstance(error, UnicodeError):
        return "string field contains invalid UTF-8"
    return f"unexpected {type(error).__name__}: {error} (--debug shows where)"


def _run_api(api: str) -> int:
    """Run the program of one API. Except for an unknown API, this ends the process."""
    if api == "2":
        _end(run_api_2(read_arguments(), read_environment()))
    if api not in ("", "3"):
        print_error(f"unsupported API version: {api}\n")
        return ERROR
    try:
        code = run(read_arguments())
    except Exit as exit_:
        if exit_.text is not None:
            print_error(f"Error: {exit_.text}\n")
        code = exit_.code
    _end(code)


def _end(code: int) -> NoReturn:
    """End the process at once: the interpreter's normal clean-up would take longer than the command."""
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)


def run(words: list[str]) -> int:
    """Run one command line. Raises Exit for every failure."""
    if words and words[0].startswith("__complete"):
        print_choices(ROOT, inherited_flags, words)
        return OK
    try:
        found = find(ROOT, ROOT_FLAGS, words)
    except UnknownCommand as error:
        print_error(f"Error: {error}\nRun 'etcdctl --help' for usage.\n")
        hint = NO_CURRENT_CONTEXT if error.group is CONTEXT else _api_2_hint(error.word)
        raise Exit(ERROR, f"{error}{hint}") from None
    try:
        flags = FlagSet(flags_of(found.path)).parse(found.words)
    except FlagError as error:
        print_error(f"Error: {error}\n")
        _print_usage(found.path)
        print_error("\n")
        hint = _api_2_hint(found.command.name) if found.command.is_addition else ""  # for `ls --recursive`
        raise Exit(ERROR, f"{error}{hint}") from None
    command = found.command
    if flags.boolean("help") or not command.module:
        _print_usage(found.path)
        return OK
    try:
        command.run(Session(flags, read_environment(), " ".join(each.name for each in found.path[1:])))
    except EtcdError as error:
        raise Exit(ERROR, str(error)) from None
    return OK


def _api_2_hint(word: str) -> str:
    """Return a hint for the commands of API 2; empty for other words."""
    if word not in [command.name for command in COMMANDS]:
        return ""
    return f"\n'{word}' is a command of API 2: ETCDCTL_API=2 etcdctl {word}"


def _print_usage(path: list[Command]) -> None:
    sys.stdout.write(usage_text(path))
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
