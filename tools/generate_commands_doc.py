"""Generates docs/commands.md from the tables of commands of etcdctl and etcdutl.

python tools/generate_commands_doc.py            write it
python tools/generate_commands_doc.py --check    exit 1 if the committed page differs from the tables
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdctl import table as ctl
from etcdkit.cli.etcdutl import table as utl

PAGE: Final = Path(__file__).resolve().parent.parent / "docs" / "commands.md"

INTRODUCTION: Final = """# Commands

Made by `tools/generate_commands_doc.py` from the programs' tables of commands; edit there.

`etcdctl help COMMAND` explains a command's flags, and [etcdctl and etcdutl](cli.md) has more on some of them. For the
commands that etcd has, too, tests compare output and exit codes with Go's programs.
"""


def page_text() -> str:
    return INTRODUCTION + _section(ctl.ROOT) + _section(utl.ROOT)


def _section(root: Command) -> str:
    rows = [f"| `{name}` | {command.summary} |\n" for name, command in sorted(walk(root))]
    return f"\n## {root.name}\n\n| command | what it does |\n|---|---|\n" + "".join(rows)


def walk(command: Command, path: str = "") -> Iterator[tuple[str, Command]]:
    """Yield all commands that do something, with their full names."""
    for child in command.children:
        name = f"{path}{child.name}"
        if child.module:
            yield name, child
        yield from walk(child, f"{name} ")


def main() -> None:
    text = page_text()
    if "--check" in sys.argv:
        if not PAGE.exists() or PAGE.read_text() != text:
            raise SystemExit(f"stale: {PAGE.name} (run python tools/generate_commands_doc.py)")
        return
    PAGE.write_text(text)
    print(f"wrote {PAGE}")


if __name__ == "__main__":
    main()
