"""etcdctl completion bash | zsh | fish | powershell."""

from __future__ import annotations

from etcdkit.cli.common.completion_scripts import script_for
from etcdkit.cli.etcdctl.session import Session


def run(session: Session) -> None:
    print(script_for("etcdctl", session.words), end="")
