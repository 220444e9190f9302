"""etcdutl version."""

from __future__ import annotations

from etcdkit.base.version import CLUSTER_VERSION, VERSION
from etcdkit.cli.etcdutl.session import OfflineSession


def run(session: OfflineSession) -> None:
    print(f"etcdutl version: {VERSION}\nAPI version: {CLUSTER_VERSION.rpartition('.')[0]}")
