"""Generates docs/commands.md from the command lines that the tests run with the real etcdctl and etcdutl, too.

python tools/generate_commands_doc.py            write it
python tools/generate_commands_doc.py --check    exit 1 if the committed page differs from the tests
"""

from __future__ import annotations

import shlex
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import Any, Final

REPOSITORY: Final = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(REPOSITORY))  # for the tests

from etcdkit.cli.etcdctl import table as ctl  # noqa: E402
from etcdkit.cli.etcdctl.flags import CommandFlag, FlagError, FlagSet  # noqa: E402
from etcdkit.cli.etcdctl.tree import Command, UnknownCommand, find  # noqa: E402
from etcdkit.cli.etcdutl import table as utl  # noqa: E402
from tests.compat import (  # noqa: E402
    test_etcdctl_auth_real,
    test_etcdctl_cluster_real,
    test_etcdctl_lock_real,
    test_etcdctl_real,
    test_etcdutl_real,
)

PAGE: Final = REPOSITORY / "docs" / "commands.md"
FORMATS: Final = ("simple", "json", "fields", "table", "protobuf")

INTRODUCTION: Final = """# Commands

Made by `tools/generate_commands_doc.py` from the tests in `tests/compat`; edit there.

The tests run each command line with the real program of etcd 3.5 and with ours. Output and exit code must be equal,
after ids, times and sizes are masked. A number tells how many lines are compared with that `--write-out`.
Where there is no number, the last column tells why, or which test compares the command in another way.
"""

# Commands without a table of lines.
ELSEWHERE: Final = {
    "etcdctl check perf": "test_check_real.py",
    "etcdctl check datascale": "test_check_real.py",
    "etcdctl completion": "new in etcd 3.6, compared by `make newer`",
    "etcdctl downgrade validate": "new in etcd 3.6, compared by `make newer`",
    "etcdctl downgrade enable": "new in etcd 3.6, compared by `make newer`",
    "etcdctl downgrade cancel": "new in etcd 3.6, compared by `make newer`",
    "etcdctl dashboard": "etcd has none",
    "etcdctl make-mirror": "test_mirror_real.py",
    "etcdctl snapshot restore": "compared together with `etcdutl`",
    "etcdutl backup": "test_etcdutl_directories_real.py",
    "etcdutl check v2store": "newer than 3.5.1",
    "etcdutl completion": "new in etcd 3.6",
    "etcdutl export-data-dir": "ours alone",
    "etcdutl hashkv": "new in etcd 3.6, compared by `make newer`",
    "etcdutl migrate": "new in etcd 3.6, compared by `make newer`",
    "etcdutl snapshot diff": "ours alone",
    "etcdutl snapshot get": "ours alone",
    "etcdutl snapshot ls": "ours alone",
    "etcdutl snapshot save": "ours alone",
    "etcdutl snapshot verify": "ours alone",
}


@dataclass(frozen=True)
class Program:
    """A program and the tests that compare it."""

    name: str
    root: Command
    root_flags: FlagSet
    flags_of: Callable[[list[Command]], list[CommandFlag]]
    tests: Sequence[ModuleType]

    def count_lines(self) -> Counter[tuple[str, str]]:
        """Return the number of compared lines by command and format."""
        counts: Counter[tuple[str, str]] = Counter()
        for text in {text for module in self.tests for text in _find_lines(module)}:
            try:
                found = find(self.root, self.root_flags, shlex.split(text))
                flags = FlagSet(self.flags_of(found.path)).parse(found.words)
            except (UnknownCommand, FlagError, ValueError):
                continue  # a line that is refused
            counts[" ".join(command.name for command in found.path[1:]), flags.string("write-out")] += 1
        return counts


PROGRAMS: Final = (
    Program(
        "etcdctl",
        ctl.ROOT,
        ctl.ROOT_FLAGS,
        ctl.flags_of,
        (test_etcdctl_real, test_etcdctl_auth_real, test_etcdctl_cluster_real, test_etcdctl_lock_real),
    ),
    Program("etcdutl", utl.ROOT, utl.ROOT_FLAGS, utl.flags_of, (test_etcdutl_real,)),
)


def page_text() -> str:
    return INTRODUCTION + "".join(_section(program) for program in PROGRAMS)


def _section(program: Program) -> str:
    counts = program.count_lines()
    rows = [f"\n## {program.name}\n\n| command | {' | '.join(FORMATS)} | |\n|---|{'---|' * (len(FORMATS) + 1)}\n"]
    for name, command in sorted(_walk(program.root)):
        numbers = " | ".join(str(counts[name, form] or "") for form in FORMATS)
        where = ELSEWHERE.get(f"{program.name} {name}")
        rows.append(f"| `{name}` | {numbers} | {command.summary}{f' ({where})' if where else ''} |\n")
    return "".join(rows)


def _find_lines(module: ModuleType) -> Iterator[str]:
    """Yield the command lines of a test's tables: texts, or named tuples with a `text`, alone or first in a tuple."""
    for name, value in vars(module).items():
        if name.isupper() and isinstance(value, list):
            yield from map(_text_of, value)


def _text_of(item: Any) -> str:
    if isinstance(item, str):
        return item
    text: str = item.text if hasattr(item, "text") else _text_of(item[0])
    return text


def _walk(command: Command, path: str = "") -> Iterator[tuple[str, Command]]:
    """Yield all commands that do something, with their full names."""
    for child in command.children:
        name = f"{path}{child.name}"
        if child.module:
            yield name, child
        yield from _walk(child, f"{name} ")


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
