"""etcdctl help [command]."""

from __future__ import annotations

from etcdkit.cli.common.tree import UnknownCommand, find
from etcdkit.cli.etcdctl.help import usage_text
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, ROOT_FLAGS


def run(session: Session) -> None:
    try:
        path = find(ROOT, ROOT_FLAGS, session.words).path
    except UnknownCommand:
        shown = " ".join(f"`{word}`" for word in session.words)
        session.print_error(f"Unknown help topic [{shown}]\n")
        path = [ROOT]
    print(usage_text(path), end="")
