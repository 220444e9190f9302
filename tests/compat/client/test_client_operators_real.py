"""`client.auth` and `client.maintenance` beside the real etcdctl: the same words have the same effect."""

import subprocess
from typing import Final

import pytest

from etcdkit import Client, DowngradeInProcess, InvalidDowngradeTargetVersion, NoInflightDowngrade
from etcdkit.testing import EtcdServer
from tests.support.harness import clean_environment
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

RANGES: Final[tuple[tuple[dict[str, str], list[str]], ...]] = (
    ({"key": "a"}, ["a"]),
    ({"key": "b", "range_end": "d"}, ["b", "d"]),
    ({"prefix": "public/"}, ["--prefix", "public/"]),
    ({"from_key": "x"}, ["--from-key", "x"]),
    ({"prefix": ""}, ["--prefix", ""]),
)


def etcdctl(server: EtcdServer, *words: str) -> str:
    command = [str(reference_binary("etcdctl")), f"--endpoints={server.endpoint}", *words]
    return subprocess.run(
        command, env=clean_environment(), capture_output=True, text=True, check=True, timeout=PATIENCE_SECONDS
    ).stdout


def test_permissions_are_those_that_etcdctl_grants(etcd_server: EtcdServer, etcd: Client) -> None:
    for role in ("ours", "real"):
        etcd.auth.add_role(role)
    for options, words in RANGES:
        etcd.auth.grant("ours", "READ", **options)
        etcdctl(etcd_server, "role", "grant-permission", "real", "read", *words)

    assert etcd.auth.permissions("ours") == etcd.auth.permissions("real")
    assert etcdctl(etcd_server, "role", "get", "ours") == etcdctl(etcd_server, "role", "get", "real").replace(
        "Role real", "Role ours"
    )
    for options, _ in RANGES:
        etcd.auth.revoke("real", **options)
    assert etcd.auth.permissions("real") == []


def test_a_downgrade_is_checked_enabled_and_cancelled(etcd: Client) -> None:
    assert etcd.maintenance.validate_downgrade("3.4").startswith("3.5")
    with pytest.raises(InvalidDowngradeTargetVersion):
        etcd.maintenance.validate_downgrade("3.3")
    etcd.maintenance.enable_downgrade("3.4")
    with pytest.raises(DowngradeInProcess):
        etcd.maintenance.enable_downgrade("3.4")
    etcd.maintenance.cancel_downgrade()
    with pytest.raises(NoInflightDowngrade):
        etcd.maintenance.cancel_downgrade()
