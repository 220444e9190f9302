"""etcdctl auth, user and role: the same lines by the real etcdctl and by ours, each on a real etcd of its own.

The servers have the same name, URLs and token, so that ids and revisions agree; every line sees what those before it
left. What `stty` says about a standard input that is no terminal is left out: only the real one runs it.
"""

import re
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.support.command_lines.auth import ALL
from tests.support.command_lines.comparing import OURS, Outcome, real, run
from tests.support.harness import free_port, start_etcd
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


def play(command: Sequence[str], directory: Path, ports: tuple[int, int]) -> list[Outcome]:
    directory.mkdir()
    # A cheap hash: what a password costs is not compared.
    flags = ("--bcrypt-cost=4",)
    with start_etcd(
        directory, binary=reference_binary("etcd"), client_port=ports[0], peer_port=ports[1], flags=flags
    ) as server:
        outcomes = [run(command, line, server.endpoint) for line in ALL]
    return [outcome._replace(err=re.sub(rb"stty: [^\n]*\n", b"", outcome.err)) for outcome in outcomes]


def test_users_and_roles_are_managed_alike(tmp_path: Path) -> None:
    ports = (free_port(), free_port())
    expected = play(real(), tmp_path / "real", ports)
    actual = play(OURS, tmp_path / "ours", ports)

    different = [
        f"{line}\n  real {theirs}\n  ours {mine}"
        for line, theirs, mine in zip(ALL, expected, actual, strict=True)
        if theirs != mine
    ]
    assert not different, "\n".join(different)
