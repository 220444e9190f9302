"""Starts a member that serves its clients with TLS."""

from pathlib import Path

from tests.support.harness import EtcdProcess, start_etcd
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary


def start_secure(folder: Path, whose: str, flags: list[str], port: int | None = None) -> EtcdProcess:
    """Start an etcd that serves clients by https. It may refuse a look at /health, so its log says when it is ready."""
    binary = ours_binary("etcd") if whose == "ours" else reference_binary("etcd")
    (folder / f"{whose}.log").unlink(missing_ok=True)
    etcd = start_etcd(
        folder, name=whose, binary=binary, client_port=port, client_scheme="https", flags=flags, wait=False
    )
    try:
        etcd.wait_logged("serving client traffic")
    except BaseException:
        etcd.kill()
        raise
    return etcd
