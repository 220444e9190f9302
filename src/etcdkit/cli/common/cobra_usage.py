"""Usage texts in the default layout of Go's cobra and pflag, for etcdutl and the proxies. etcdctl has its own."""

from collections.abc import Iterable, Sequence
from typing import Final

from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, STRINGS, UINT, CommandFlag
from etcdkit.cli.common.tree import Command

NAME_COLUMNS_MIN: Final = 11
TYPE_NAMES: Final = frozendict({kind: f" {kind}" for kind in (STRING, STRINGS, INT, UINT, DURATION)})


def usage_text(path: list[Command], global_flags: Sequence[CommandFlag] = ()) -> str:
    """Return the arguments and flags of the last command of `path`, which also follow an error."""
    command = path[-1]
    name = " ".join(part.name for part in path)
    lines = ["Usage:"]
    if command.children:
        lines += [f"  {name} [command]", "", "Available Commands:", *_command_lines(command)]
    else:
        parts = (name, command.arguments, "[flags]" if command.shows_flags else "")
        lines.append("  " + " ".join(part for part in parts if part))
    is_root = len(path) == 1
    lines += ["", "Flags:", *flag_lines([*command.own_flags, *(global_flags if is_root else ())])]
    if global_flags and not is_root:
        lines += ["", "Global Flags:", *flag_lines(global_flags)]
    if command.children:
        lines += ["", f'Use "{name} [command] --help" for more information about a command.']
    return "\n".join([*lines, ""])


def _command_lines(command: Command) -> Iterable[str]:
    shown = sorted(command.children, key=lambda child: child.name)
    columns = max(NAME_COLUMNS_MIN, *(len(child.name) for child in command.children))
    return (f"  {child.name:<{columns}} {child.summary}" for child in shown)


def flag_lines(flags: Iterable[CommandFlag]) -> Iterable[str]:
    by_name = sorted(flags, key=lambda flag: flag.name)
    columns = max(len(_head(flag)) for flag in by_name)
    return (f"{_head(flag):<{columns}}   {flag.usage}{_default(flag)}" for flag in by_name)


def _head(flag: CommandFlag) -> str:
    short = f"-{flag.shorthand}, " if flag.shorthand else "    "
    return f"  {short}--{flag.name}" + TYPE_NAMES.get(flag.kind, "")


def _default(flag: CommandFlag) -> str:
    if flag.kind == BOOL:
        return " (default true)" if flag.default == "true" else ""
    if flag.kind in (INT, UINT, DURATION):
        return f" (default {flag.default})" if flag.default not in ("0", "0s") else ""
    if flag.kind == STRINGS and flag.default:
        return f" (default [{flag.default}])"
    return f' (default "{flag.default}")' if flag.default else ""
