"""etcdctl version."""

from __future__ import annotations

from etcdkit.cli.etcdctl.session import Session


def run(session: Session) -> None:
    print(f"etcdctl version: {session.behavior.version}\nAPI version: {session.behavior.name}")
