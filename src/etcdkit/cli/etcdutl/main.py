"""etcdutl: finds the command, parses its flags, runs it, and exits with its code.

It works like etcdctl (`etcdkit.cli.etcdctl.main`), but with cobra's own texts and layouts. Only modules that the
command needs are imported.
"""

__lazy_modules__ = ["etcdkit.cli.common.cobra_usage", "etcdkit.cli.common.completion", "etcdkit.cli.etcdutl.help"]

import os
import sys

from etcdkit.cli.common.behave_as import read_behavior
from etcdkit.cli.common.cobra_usage import usage_text
from etcdkit.cli.common.completion import print_choices
from etcdkit.cli.common.exits import ERROR, OK, Exit
from etcdkit.cli.common.flags import FlagError, FlagSet, ParsedFlags
from etcdkit.cli.common.output import die_of_closed_output, print_error
from etcdkit.cli.common.session import read_arguments, read_environment
from etcdkit.cli.common.tree import Command, UnknownCommand, find
from etcdkit.cli.etcdutl.help import help_text
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.cli.etcdutl.table import GLOBAL_FLAGS, ROOT, ROOT_FLAGS, flags_of


def main() -> int:
    """Run etcdutl with the process's arguments; return the exit code."""
    die_of_closed_output()
    try:
        code = run(read_arguments())
    except Exit as exit_:
        if exit_.text is not None:
            print_error(f"Error: {exit_.text}\n")
        code = exit_.code
    sys.stdout.flush()
    return code


def run(words: list[str]) -> int:
    """Run one command line. Raises Exit for every failure."""
    if words and words[0].startswith("__complete"):
        print_choices(ROOT, lambda path: GLOBAL_FLAGS, words)
        return OK
    try:
        found = find(ROOT, ROOT_FLAGS, words)
    except UnknownCommand as error:
        print_error(f"Error: {error}\nRun 'etcdutl --help' for usage.\n")
        raise Exit(ERROR, str(error)) from None
    command = found.command
    try:
        flags = FlagSet(flags_of(found.path)).parse(found.words)
        if flags.boolean("help") or not command.module:
            print(help_text(found.path), end="")
            return OK
        _check_count(command, flags)
        _check_required(command, flags)
    except FlagError as error:
        print_error(f"Error: {error}\n{usage_text(found.path, GLOBAL_FLAGS)}\n")
        raise Exit(ERROR, str(error)) from None
    command.run(OfflineSession(flags, read_behavior(read_environment())))
    return OK


def _check_count(command: Command, flags: ParsedFlags) -> None:
    count = len(flags.arguments)
    if command.argument_count not in (None, count):
        raise FlagError(f"accepts {command.argument_count} arg(s), received {count}")


def _check_required(command: Command, flags: ParsedFlags) -> None:
    missing = [name for name in sorted(command.required) if not flags.is_given(name)]
    if missing:
        raise FlagError("required flag(s) " + ", ".join(f'"{name}"' for name in missing) + " not set")


if __name__ == "__main__":
    # As in etcdctl: there is nothing to clean up.
    status = main()
    sys.stderr.flush()
    os._exit(status)
