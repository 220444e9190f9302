"""etcdutl help [command]."""

from __future__ import annotations

from etcdkit.cli.common.tree import UnknownCommand, find
from etcdkit.cli.etcdutl.help import usage_text
from etcdkit.cli.etcdutl.session import OfflineSession, print_error
from etcdkit.cli.etcdutl.table import ROOT, ROOT_FLAGS


def run(session: OfflineSession) -> None:
    try:
        path = find(ROOT, ROOT_FLAGS, session.words).path
    except UnknownCommand:
        shown = " ".join(f"`{word}`" for word in session.words)
        print_error(f"Unknown help topic [{shown}]\n{usage_text([ROOT])}")
        return
    print(usage_text(path), end="")
