"""A member of ours as discovery service: three members, real or ours, follow docs/deploy/proxies.md."""

import json
import re
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest

from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from tests.support.compat.etcd34 import find_etcd34
from tests.support.founding import is_drawn
from tests.support.harness import EtcdProcess, clean_environment, start_etcd, wait_until_healthy
from tests.support.machine import need
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=5)

NAMES: Final = ("m1", "m2", "m3")


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path_factory.mktemp("service"), binary=ours_binary("etcd")) as running:
        yield running


def make_token(service: EtcdProcess, version: str) -> tuple[list[str], str, str]:
    """Follow a column of the page's table; return the members' flags, and the commands that list and delete."""
    page = (REPOSITORY / "docs/deploy/proxies.md").read_text()
    rows = re.findall(r"^\| .* \| `(.*\$TOKEN.*)` \| `(.*)` \|$", page, re.MULTILINE)
    variables = f"SERVICE={service.client_url} TOKEN={uuid.uuid4()}"
    make, flags, look, delete = (row[version == "v2"] for row in rows)
    run(f"{variables}; {make}")
    return run(f"{variables}; echo {flags}").split(), f"{variables}; {look}", f"{variables}; {delete}"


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
    ("version", "whose"),
    [("v2", "real 3.4"), ("v2", "ours"), ("v3", "ours")],
)
def test_three_members_found_a_cluster(service: EtcdProcess, tmp_path: Path, version: str, whose: str) -> None:
    binary = ours_binary("etcd") if whose == "ours" else need("etcd34", find_etcd34)
    flags, look, delete = make_token(service, version)
    with ExitStack() as stack:
        members = [stack.enter_context(start_member(tmp_path, name, binary, flags)) for name in NAMES]
        for member in members:
            wait_until_healthy(member)
        listed = run(f"etcdctl --endpoints={members[0].endpoint} member list")
        assert sorted(line.split(", ")[2] for line in listed.splitlines()) == list(NAMES)
        status = json.loads(run(f"etcdctl --endpoints={members[0].endpoint} endpoint status -w json"))
    cluster_id = status[0]["Status"]["header"]["cluster_id"]
    [token] = re.findall(r"--discovery(?:-token)?[= ](\S+)", " ".join(flags))
    urls = {name: (member.peer_url,) for name, member in zip(NAMES, members, strict=True)}
    of_flags = plan_new_cluster(urls, NAMES[0], token).cluster_id
    assert is_drawn(cluster_id, of_flags) if whose == "ours" else cluster_id == of_flags
    registered = run(look)
    for name, member in zip(NAMES, members, strict=True):
        assert f"{name}={member.peer_url}" in registered
    run(delete)
    assert members[0].peer_url not in run(look)
