"""Usage texts in etcdctl's layout. They are written to standard output, even after an error.

Columns are aligned by tab stops of eight; each column is as wide as its longest entry.
"""

from collections.abc import Iterable
from typing import Final

from etcdkit.base.version import CLUSTER_VERSION, RELEASE, VERSION
from etcdkit.cli.common.flags import BOOL, STRING, STRINGS, CommandFlag
from etcdkit.cli.common.session import CommandSession
from etcdkit.cli.common.tree import Command, UnknownCommand, find
from etcdkit.cli.etcdctl.table import ROOT, ROOT_FLAGS, flags_of, inherited_flags

API_VERSION: Final = CLUSTER_VERSION.rpartition(".")[0]
TAB_COLUMNS: Final = 8
# VERSION stays the one of etcd, which scripts compare.
INTRODUCTION: Final = (
    f"This is the etcdctl of etcdkit {RELEASE}. For example:",
    "  etcdctl put greeting hello",
    "  etcdctl get greeting",
    "  etcdctl --endpoints=127.0.0.1:2379 endpoint status -w table",
    "  etcdctl --context=staging member list",
    "  etcdctl help context",
)
GROUPS: Final = frozendict(
    {
        "Keys": ("put", "get", "del", "ls", "txn", "watch", "history"),
        "Leases, locks and elections": ("lease", "lock", "elect"),
        "Job queues": ("queue",),
        "Copying keys": ("export", "import", "make-mirror"),
        "Members": ("member", "endpoint", "move-leader"),
        "Maintenance": ("alarm", "compaction", "defrag", "downgrade"),
        "Backups": ("snapshot",),
        "Access": ("auth", "user", "role"),
        "Diagnosis": ("doctor", "dashboard", "top", "usage", "check"),
        "This program": ("help", "options", "context", "completion", "version"),
    }
)


def run(session: CommandSession) -> None:
    """The command `help`."""
    try:
        path = find(ROOT, ROOT_FLAGS, session.words).path
    except UnknownCommand:
        shown = " ".join(f"`{word}`" for word in session.words)
        session.print_error(f"Unknown help topic [{shown}]\n")
        path = [ROOT]
    print(usage_text(path), end="")


def usage_text(path: list[Command]) -> str:
    """Return the help page of the last command of `path`."""
    command = path[-1]
    name = " ".join(part.name for part in path[1:]) or command.name
    lines = ["NAME:", f"\t{name} - {command.summary}", "", "USAGE:", f"\t{_usage_line(path)}"]
    if command is ROOT:
        lines += ["", "VERSION:", f"\t{VERSION}"]
    if command.children:
        lines += ["", "API VERSION:", f"\t{API_VERSION}", "", ""]
    if command is ROOT:
        lines += ["DESCRIPTION:", *("\t" + line for line in INTRODUCTION), "", "COMMANDS:", *_grouped_commands()]
    elif command.children:
        lines += ["COMMANDS:", *_align(list(_commands(command)), first_tabs=1)]
    if command.details:
        lines += ["", "DESCRIPTION:", *("\t" + line for line in command.details.split("\n"))]
    if command is ROOT:
        lines += ["", "OPTIONS:", *_flag_lines(flags_of(path))]
    else:
        lines += ["", "OPTIONS:", *_flag_lines(command.own_flags)]
        lines += ["", "GLOBAL OPTIONS:", *_flag_lines(inherited_flags(path))]
    return "\n".join([*lines, "", ""])


def _usage_line(path: list[Command]) -> str:
    names = " ".join(part.name for part in path)
    flags = "[flags]" if path[-1].shows_flags else ""
    return " ".join(part for part in (names, path[-1].arguments, flags) if part)


def _grouped_commands() -> list[str]:
    """Return all commands below the titles of their groups. As upstream, only a command's line begins with a tab."""
    aligned = _align(list(_commands(ROOT)), first_tabs=1)
    lines = []
    for title, names in GROUPS.items():
        lines += ["", f"  {title}:"]
        for name in names:
            lines += [line for line in aligned if line.split()[0] == name]
    return lines[1:]


def _commands(command: Command) -> Iterable[tuple[str, str]]:
    """Yield every runnable command below this one with its path, sorted."""
    for child in sorted(command.children, key=lambda child: child.name):
        if child.children:
            yield from ((f"{child.name} {name}", text) for name, text in _commands(child))
        else:
            yield child.name, child.summary


def _flag_lines(flags: Iterable[CommandFlag]) -> list[str]:
    by_name = sorted((flag for flag in flags if not flag.is_hidden), key=lambda flag: flag.name)
    return _align([(_flag_head(flag), flag.usage) for flag in by_name], first_tabs=0)


def _flag_head(flag: CommandFlag) -> str:
    short = f"-{flag.shorthand}, " if flag.shorthand else "    "
    if flag.kind == BOOL:
        return f"  {short}--{flag.name}[={flag.default}]"
    if flag.kind == STRING:
        return f'  {short}--{flag.name}="{flag.default}"'
    if flag.kind == STRINGS:
        return f"  {short}--{flag.name}=[{flag.default}]"
    return f"  {short}--{flag.name}={flag.default}"


def _align(rows: list[tuple[str, str]], *, first_tabs: int) -> list[str]:
    """Align the second column at a common tab stop."""
    widest = max(len(head) for head, _ in rows)
    stop = (widest // TAB_COLUMNS + 1) * TAB_COLUMNS
    return ["\t" * first_tabs + head + "\t" * -((len(head) - stop) // TAB_COLUMNS) + text for head, text in rows]
