"""Lists flags in the layout of Go's pflag: name, type, description, default."""

from collections.abc import Iterable
from typing import Final

from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, STRINGS, UINT, CommandFlag

TYPE_NAMES: Final = {kind: f" {kind}" for kind in (STRING, STRINGS, INT, UINT, DURATION)}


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
