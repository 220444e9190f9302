"""Makes the site's page with the `--help` of each command of etcdctl and etcdutl, and of etcd's proxies.

To read the page without the site:

    python tools/help_page.py

It needs only the standard library, because the site is built without the package's dependencies.
"""

import io
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from etcdkit.cli.common.tree import Command

SOURCES: Final = Path(__file__).resolve().parent.parent / "src"
INTRODUCTION: Final = """# All commands

This page has the `--help` of each command. The global flags stand once, with their program.
[etcdctl and etcdutl](cli.md) has the rules that their commands share, and [a table](flags.md) has a member's flags.
"""
# The last part of each command's help.
GLOBAL_FLAGS: Final = re.compile(r"^(GLOBAL OPTIONS|Global Flags):\n.*", re.MULTILINE | re.DOTALL)


def page_text() -> str:
    """Return the page, in Markdown."""
    from etcdkit.cli.etcdctl import help as etcdctl
    from etcdkit.cli.etcdctl.table import ROOT as ETCDCTL
    from etcdkit.cli.etcdutl import help as etcdutl
    from etcdkit.cli.etcdutl.table import ROOT as ETCDUTL

    commands = [*sections([ETCDCTL], etcdctl.usage_text), *sections([ETCDUTL], etcdutl.help_text)]
    return "\n".join([INTRODUCTION, *commands, *proxy_sections()])


def sections(path: list[Command], help_of: Callable[[list[Command]], str]) -> Iterator[str]:
    """Yield a section for the last command of `path`, and for each one below it."""
    name = " ".join(command.name for command in path)
    yield section(len(path) + 1, name, GLOBAL_FLAGS.sub("", help_of(path)))
    for child in sorted(path[-1].children, key=lambda child: child.name):
        yield from sections([*path, child], help_of)


def proxy_sections() -> Iterator[str]:
    from etcdkit.cli.etcd.proxy_command import PROXIES, run_proxy

    for name in PROXIES:
        with redirect_stdout(io.StringIO()) as output:
            run_proxy(["etcd", name, "start", "--help"])
        yield section(2, f"etcd {name} start", output.getvalue())


def section(level: int, title: str, text: str) -> str:
    return f"{'#' * level} {title}\n\n```text\n{text.strip().expandtabs()}\n```\n"


if __name__ == "__main__":
    sys.path.insert(0, str(SOURCES))
    sys.set_lazy_imports("all")  # no help text uses the libraries that the commands import
    print(page_text(), end="")
