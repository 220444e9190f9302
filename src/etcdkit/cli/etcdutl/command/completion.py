"""etcdutl completion bash | zsh | fish | powershell."""

from __future__ import annotations

from etcdkit.cli.common.completion_scripts import script_for
from etcdkit.cli.etcdutl.session import OfflineSession


def run(session: OfflineSession) -> None:
    print(script_for("etcdutl", session.words), end="")
