"""etcdctl with ETCDCTL_API=2: finds the command, parses its flags, runs it, and returns its exit code.

    global flags > command > its flags and arguments > command/<module>.run(session) > exit code

Names cannot be shortened here. Help goes to standard output, even after an error.

Exit codes: 0 success; 1 invalid arguments, or a failed command for members, users or roles; 2 no connection; 3 unknown
command; 4 rejected by the cluster; 5 `cluster-health` found an unhealthy member.

Output and exit codes match etcdctl 3.4.23, except for help, --version and these cases:
  * `exec-watch KEY -- PROGRAM` always works. Debian's 3.4.23 needs a flag before the key.
  * No flag behind the arguments is ignored. Upstream drops the index of `watch -r / --after-index 3`.
  * `cluster-health` gives up on a hung member after --total-timeout. Upstream waits for ever.
  * `backup` keeps log entries that are not yet marked as committed, because they may have been acknowledged.
  * `backup` preserves the results of `prevIndex` requests and the names of in-order keys. Upstream shifts them.

Upstream: etcdctl/ctlv2/ctl.go and github.com/urfave/cli 1.22.
"""

__lazy_modules__ = ["etcdkit.cli.etcdctl2.help"]

from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from typing import Final, Protocol, cast

from etcdkit.base.go.urls import UrlError
from etcdkit.base.version import VERSION
from etcdkit.cli.common.flags import FlagError, ParsedFlags
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.cli.etcdctl2.exits import NO_HELP_TOPIC, OK, Failure, plain_line, server_error_line
from etcdkit.cli.etcdctl2.flags import TwoForms, parse_command_flags, parse_group_flags, take_late_options
from etcdkit.cli.etcdctl2.help import app_text, command_text, group_text
from etcdkit.cli.etcdctl2.output import print_line, write, write_error
from etcdkit.cli.etcdctl2.session import V2Session
from etcdkit.cli.etcdctl2.table import COMMANDS, GLOBAL_FLAGS, HELP, HELP_FLAG

PROGRAM: Final = "etcdctl"
SUMMARY: Final = "a command line client for the keys of API 2"
# Their second argument is a value, which may look like a flag.
VALUE_COMMANDS: Final = ("mk", "set", "update")


class _Runner(Protocol):
    def __call__(self, session: V2Session) -> None: ...


def run(words: Sequence[str], environment: Mapping[str, str]) -> int:
    """Run one command line; return the exit code."""
    try:
        _run_program(words, environment)
        return OK
    except Failure as failure:
        write_error(failure.text)
        return failure.code


def _run_program(words: Sequence[str], environment: Mapping[str, str]) -> None:
    try:
        options = parse_group_flags(GLOBAL_FLAGS, words)
    except FlagError as error:
        write(f"{error}\n" if isinstance(error, TwoForms) else f"Incorrect Usage. {error}\n\n")
        write(_program_page())
        raise plain_line(error) from None
    if options.boolean("help") or not (options.arguments or options.boolean("version")):
        return write(_program_page())
    if options.boolean("version"):
        return print_line(f"{PROGRAM} version: {VERSION}\nAPI version: 2")
    name, *rest = options.arguments
    command = _find(COMMANDS, name)
    if command is HELP:
        _run_help(COMMANDS, "", rest, _program_page())
    elif command.children:
        _run_group(command, rest, options, environment)
    else:
        flags = _parse_or_explain(f"{PROGRAM} {name}", command, rest, options)
        if flags is not None:
            _run_command(command, V2Session(options, flags, environment), server_error_line)


def _run_group(group: Command, words: Sequence[str], options: ParsedFlags, environment: Mapping[str, str]) -> None:
    name = f"{PROGRAM} {group.name}"
    page = group_text(name, group.summary, group.children, [HELP_FLAG])
    try:
        group_flags = parse_group_flags([HELP_FLAG], words)
    except FlagError as error:
        write(f"{error}\n\n" if isinstance(error, TwoForms) else f"Incorrect Usage. {error}\n\n")
        write(page)
        raise plain_line(error) from None
    if group_flags.boolean("help") or not group_flags.arguments:
        return write(page)
    child, *rest = group_flags.arguments
    command = _find(group.children, child)
    if command is HELP:
        return _run_help(group.children, name, rest, app_text(name, group.summary, group.children, [HELP_FLAG]))
    flags = _parse_or_explain(f"{name} {child}", command, rest, options)
    if flags is not None:
        _run_command(command, V2Session(options, flags, environment), plain_line)


def _run_command(command: Command, session: V2Session, as_failure: Callable[[Exception], Failure]) -> None:
    module = import_module(f"etcdkit.cli.etcdctl2.command.{command.module}")
    runner = cast(_Runner, getattr(module, command.function))
    try:
        runner(session)
    except (ClientError, UrlError) as error:
        raise as_failure(error) from None


def _run_help(commands: Sequence[Command], group: str, words: Sequence[str], page: str) -> None:
    """Print the page of the program or group, or of the command in `words`."""
    own_name = f"{group} help" if group else ""  # etcdctl's own page of `help` has no name in it.
    flags = _parse_or_explain(own_name, HELP, words)
    if flags is None:
        return
    if not flags.arguments:
        return write(page)
    command = _find(commands, flags.arguments[0])
    write(command_text(own_name if command is HELP else f"{group or PROGRAM} {command.name}", command))


def _parse_or_explain(
    name: str, command: Command, words: Sequence[str], options: ParsedFlags | None = None
) -> ParsedFlags | None:
    """Return a command's flags and arguments, or None after printing its help if requested. Raise Failure.

    Global flags behind the arguments go into `options`.
    """
    used = 2 if command.name in VALUE_COMMANDS else 1
    if command.name == "exec-watch" and "--" not in words:
        used = len(words)  # They may all be the program's.
    try:
        flags = parse_command_flags([*command.flags, HELP_FLAG], words, used)
        # In `exec-watch sh -c TEXT -- KEY`, the second word is the program's.
        is_program = command.name == "exec-watch" and not "".join(flags.arguments[1:2]).startswith("--")
        if options is not None and not is_program:
            take_late_options(GLOBAL_FLAGS, options, flags, used)
    except FlagError as error:
        write(f"Incorrect Usage: {error}\n\n{command_text(name, command)}")
        raise plain_line(error) from None
    if flags.boolean("help"):
        write(command_text(name, command))
        return None
    return flags


def _find(commands: Sequence[Command], name: str) -> Command:
    """Return the command with this name. Raise Failure if there is none."""
    if name in ("help", "h"):
        return HELP
    for command in commands:
        if command.name == name:
            return command
    raise Failure(NO_HELP_TOPIC, f"No help topic for '{name}'\n")


def _program_page() -> str:
    return app_text(PROGRAM, SUMMARY, [*COMMANDS, HELP], GLOBAL_FLAGS)
