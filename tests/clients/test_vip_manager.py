"""vip-manager moves an address to the host whose Patroni leads: it reads the leader's key by the v2 API.

A program in Go, with etcd's own client of that API. The host is a network namespace.
"""

import subprocess
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

import pytest

from tests.support.harness import clean_environment
from tests.support.hosts.hosts import Hosts
from tests.support.hosts.installed import started
from tests.support.machine import find_program, need
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

ADDRESS = "192.168.10.50"
LEADER_KEY = "/service/demo/leader"


@pytest.fixture
def host() -> Iterator[Sequence[str]]:
    """What to put before a command that is to run on the host."""
    hosts = Hosts({"one": ["192.168.10.5"]})
    try:
        if not hosts.are_separate:
            pytest.skip("no network namespaces are allowed here, and the address would be this machine's")
        yield hosts.on("one")
    finally:
        hosts.close()


def test_the_address_follows_the_leader(tmp_path: Path, host: Sequence[str]) -> None:
    program = need("vipmanager", partial(find_program, "vip-manager"))

    def run(*command: str) -> str:
        environment = clean_environment({"ETCDCTL_API": "2"})
        return subprocess.run(
            [*host, *command], env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=True
        ).stdout

    def has_address() -> bool:
        return f" {ADDRESS}/16 " in run("ip", "-oneline", "address", "show", "dev", "eth0")

    etcd, etcdctl = (str(ours_binary(name)) for name in ("etcd", "etcdctl"))
    flags = f"--ip={ADDRESS} --netmask=16 --interface=eth0 --interval=100 --trigger-value=one".split()
    with started([*host, etcd, f"--data-dir={tmp_path / 'data'}"], clean_environment(), tmp_path):
        manager = subprocess.Popen(
            [*host, str(program), *flags, f"--trigger-key={LEADER_KEY}"],
            env=clean_environment(),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            run(etcdctl, "set", LEADER_KEY, "one")
            wait_until(has_address, "it leads")
            run(etcdctl, "set", LEADER_KEY, "two")
            wait_until(lambda: not has_address(), "another one leads")
            run(etcdctl, "set", LEADER_KEY, "one")
            wait_until(has_address, "it leads again")
            run(etcdctl, "set", "--ttl=1", LEADER_KEY, "one")
            wait_until(lambda: not has_address(), "it led, and is gone")
        finally:
            manager.terminate()
            manager.wait(PATIENCE_SECONDS)
