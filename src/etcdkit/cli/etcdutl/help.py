"""Usage texts in cobra's default layout, which etcdutl uses (etcdctl has its own)."""

from collections.abc import Iterable
from typing import Final

from etcdkit.cli.common.flag_usage import flag_lines
from etcdkit.cli.common.session import CommandSession
from etcdkit.cli.common.tree import Command, UnknownCommand, find
from etcdkit.cli.etcdutl.table import GLOBAL_FLAGS, ROOT, ROOT_FLAGS, own_flags

NAME_COLUMNS_MIN: Final = 11


def run(session: CommandSession) -> None:
    """The command `help`."""
    try:
        path = find(ROOT, ROOT_FLAGS, session.words).path
    except UnknownCommand:
        shown = " ".join(f"`{word}`" for word in session.words)
        session.print_error(f"Unknown help topic [{shown}]\n{usage_text([ROOT])}")
        return
    print(help_text(path), end="")


def help_text(path: list[Command]) -> str:
    """Return the help page of the last command of `path`: its rules, and then its usage."""
    details = path[-1].details
    return f"{details}\n\n{usage_text(path)}" if details else usage_text(path)


def usage_text(path: list[Command]) -> str:
    """Return the arguments and flags of the last command of `path`, which also follow an error."""
    command = path[-1]
    name = " ".join(part.name for part in path)
    lines = ["Usage:"]
    if command.children:
        lines += [f"  {name} [command]", "", "Available Commands:", *_command_lines(command)]
    else:
        parts = (name, command.arguments, "[flags]" if command.shows_flags else "")
        lines.append("  " + " ".join(part for part in parts if part))
    lines += ["", "Flags:", *flag_lines(own_flags(path))]
    if len(path) > 1:
        lines += ["", "Global Flags:", *flag_lines(GLOBAL_FLAGS)]
    if command.children:
        lines += ["", f'Use "{name} [command] --help" for more information about a command.']
    return "\n".join([*lines, ""])


def _command_lines(command: Command) -> Iterable[str]:
    shown = sorted(command.children, key=lambda child: child.name)
    columns = max(NAME_COLUMNS_MIN, *(len(child.name) for child in command.children))
    return (f"  {child.name:<{columns}} {child.summary}" for child in shown)
