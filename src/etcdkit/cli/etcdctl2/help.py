"""Usage texts of API 2 in etcdctl's layout: one for the program and each group, one for each command.

Names are in a column as wide as the longest one of their block, plus two spaces.

Upstream: the templates of github.com/urfave/cli 1.22.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from etcdkit.base.go.text import quote_text
from etcdkit.base.version import VERSION
from etcdkit.cli.common.flags import BOOL, STRING, CommandFlag
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdctl2.flags import names_of

INDENT: Final = "   "


def app_text(name: str, summary: str, commands: Sequence[Command], flags: Sequence[CommandFlag]) -> str:
    """Return the help page of the program; also of a group, as printed by its `help` command."""
    return "\n".join(
        [
            *_blocks(name, summary, f"{name} [global options] command [command options] [arguments...]"),
            *("", "VERSION:", INDENT + VERSION),
            *("", "COMMANDS:", *_command_lines(commands)),
            *("", "GLOBAL OPTIONS:", *_flag_lines(flags), ""),
        ]
    )


def group_text(name: str, summary: str, commands: Sequence[Command], flags: Sequence[CommandFlag]) -> str:
    """Return the help page of a group."""
    return "\n".join(
        [
            *_blocks(name, summary, f"{name} command [command options] [arguments...]"),
            *("", "COMMANDS:", *_command_lines(commands)),
            *("", "OPTIONS:", *_flag_lines(flags), INDENT, ""),
        ]
    )


def command_text(name: str, command: Command) -> str:
    """Return the help page of a command. `name` includes the program and the group."""
    options = " [command options]" if command.flags else ""
    lines = _blocks(name, command.summary, f"{name}{options} {command.arguments or '[arguments...]'}")
    if command.details:
        lines += ["", "DESCRIPTION:", INDENT + command.details]
    if command.flags:
        lines += ["", "OPTIONS:", *_flag_lines(command.flags), INDENT]
    return "\n".join([*lines, ""])


def _blocks(name: str, summary: str, usage: str) -> list[str]:
    return ["NAME:", f"{INDENT}{name} - {summary}", "", "USAGE:", INDENT + usage]


def _command_lines(commands: Iterable[Command]) -> list[str]:
    return _align([(", ".join(_names(command)), command.summary) for command in commands])


def _names(command: Command) -> list[str]:
    return ["help", "h"] if command.name == "help" else [command.name]


def _flag_lines(flags: Iterable[CommandFlag]) -> list[str]:
    return _align([_flag_row(flag) for flag in flags])


def _flag_row(flag: CommandFlag) -> tuple[str, str]:
    before, _, rest = flag.usage.partition("`")
    placeholder, _, after = rest.partition("`")
    value = "" if flag.kind == BOOL else f" {placeholder or 'value'}"
    names = ", ".join(("--" if len(name) > 1 else "-") + name + value for name in names_of(flag))
    default = "" if flag.kind == BOOL else flag.default
    shown = quote_text(default) if flag.kind == STRING else default
    return names, before + placeholder + after + (f" (default: {shown})" if default else "")


def _align(rows: list[tuple[str, str]]) -> list[str]:
    width = max(len(names) for names, _ in rows) + 2
    return [f"{INDENT}{names:{width}}{text}" for names, text in rows]
