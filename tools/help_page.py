"""Makes the site's page with the `--help` of each command of etcdctl and etcdutl.

To read the page without the site:

    python tools/help_page.py

It needs only the standard library, because the site is built without the package's dependencies.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from etcdkit.cli.common.tree import Command

SOURCES: Final = Path(__file__).resolve().parent.parent / "src"
INTRODUCTION: Final = """# All commands

This page has the `--help` of each command. The global flags stand once, with their program.
[etcdctl and etcdutl](cli.md) has the rules that all commands share.
"""
# The last part of each command's help.
GLOBAL_FLAGS: Final = re.compile(r"^(GLOBAL OPTIONS|Global Flags):\n.*", re.MULTILINE | re.DOTALL)


def page_text() -> str:
    """Return the page, in Markdown."""
    from etcdkit.cli.etcdctl import help as etcdctl
    from etcdkit.cli.etcdctl.table import ROOT as ETCDCTL
    from etcdkit.cli.etcdutl import help as etcdutl
    from etcdkit.cli.etcdutl.table import ROOT as ETCDUTL

    return "\n".join([INTRODUCTION, *sections([ETCDCTL], etcdctl.usage_text), *sections([ETCDUTL], etcdutl.help_text)])


def sections(path: list[Command], help_of: Callable[[list[Command]], str]) -> Iterator[str]:
    """Yield a section for the last command of `path`, and for each one below it."""
    text = GLOBAL_FLAGS.sub("", help_of(path)).strip().expandtabs()
    name = " ".join(command.name for command in path)
    yield f"{'#' * (len(path) + 1)} {name}\n\n```text\n{text}\n```\n"
    for child in sorted(path[-1].children, key=lambda child: child.name):
        yield from sections([*path, child], help_of)


if __name__ == "__main__":
    sys.path.insert(0, str(SOURCES))
    print(page_text(), end="")
