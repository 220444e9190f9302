"""A member of ours as discovery service: three members, real or ours, follow docs/deploy/discovery.md."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest

from tests.support.compat.etcd34 import find_etcd34
from tests.support.harness import EtcdProcess, clean_environment, start_etcd, wait_until_healthy
from tests.support.machine import need
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=5)

SERVICE: Final = "http://10.0.0.9:2379"
NAMES: Final = ("m1", "m2", "m3")


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path_factory.mktemp("service"), binary=ours_binary("etcd")) as running:
        yield running


def make_token(service: EtcdProcess, chapter: str) -> tuple[list[str], str]:
    """Follow a chapter of the page; return the flags for members, and the command that shows who has registered."""
    page = (REPOSITORY / "docs/deploy/discovery.md").read_text().replace(SERVICE, service.client_url)
    make, start, look = re.findall(r"```sh\n(.*?)```", page.split(f"\n## {chapter}\n")[1], re.DOTALL)[:3]
    flags = " ".join(f"{name}={value}" for name, value in re.findall(r"(--discovery\S*) (\S+)", start))
    token, *flags_and_look = run(f"{make}\necho; echo $TOKEN {flags}").splitlines()[-1].split(" ")
    return flags_and_look, f"SERVICE={service.client_url}; TOKEN={token}; {look}"


def run(script: str) -> str:
    environment = clean_environment()
    environment["PATH"] = f"{reference_binary('etcdctl').parent}:{environment['PATH']}"
    done = subprocess.run(
        ["bash", "-ec", script], env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def start_member(folder: Path, name: str, binary: Path, flags: list[str]) -> EtcdProcess:
    return start_etcd(folder, name=name, binary=binary, initial_cluster="", flags=flags, wait=False)


@pytest.mark.parametrize(
    ("chapter", "whose"),
    [("v2 discovery", "real 3.4"), ("v2 discovery", "ours"), ("v3 discovery", "ours")],
)
def test_three_members_found_a_cluster(service: EtcdProcess, tmp_path: Path, chapter: str, whose: str) -> None:
    binary = ours_binary("etcd") if whose == "ours" else need("etcd34", find_etcd34)
    flags, look = make_token(service, chapter)
    with ExitStack() as stack:
        members = [stack.enter_context(start_member(tmp_path, name, binary, flags)) for name in NAMES]
        for member in members:
            wait_until_healthy(member)
        listed = run(f"etcdctl --endpoints={members[0].endpoint} member list")
        assert sorted(line.split(", ")[2] for line in listed.splitlines()) == list(NAMES)
    registered = run(look)
    for name, member in zip(NAMES, members, strict=True):
        assert f"{name}={member.peer_url}" in registered
