"""etcdutl version."""

from __future__ import annotations

from etcdkit.cli.etcdutl.session import OfflineSession


def run(session: OfflineSession) -> None:
    print(f"etcdutl version: {session.behavior.version}\nAPI version: {session.behavior.name}")
