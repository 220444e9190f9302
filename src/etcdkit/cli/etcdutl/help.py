"""The help pages of etcdutl."""

from etcdkit.cli.common.cobra_usage import usage_text
from etcdkit.cli.common.session import CommandSession
from etcdkit.cli.common.tree import Command, UnknownCommand, find
from etcdkit.cli.etcdutl.table import GLOBAL_FLAGS, ROOT, ROOT_FLAGS


def run(session: CommandSession) -> None:
    """The command `help`."""
    try:
        path = find(ROOT, ROOT_FLAGS, session.words).path
    except UnknownCommand:
        shown = " ".join(f"`{word}`" for word in session.words)
        session.print_error(f"Unknown help topic [{shown}]\n{usage_text([ROOT], GLOBAL_FLAGS)}")
        return
    print(help_text(path), end="")


def help_text(path: list[Command]) -> str:
    """Return the help page of the last command of `path`: its rules, and then its usage."""
    details, usage = path[-1].details, usage_text(path, GLOBAL_FLAGS)
    return f"{details}\n\n{usage}" if details else usage
