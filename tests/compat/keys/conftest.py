import pytest

from etcdkit import Client
from etcdkit.cli.etcdctl.main import run
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

PROGRAMS = {
    "ours": lambda: ours_binary("etcd"),
    "3.5.1": lambda: reference_binary("etcd"),
    "3.7.5": lambda: go_etcd("3.7.5") / "etcd",
}


@pytest.fixture(scope="module", params=PROGRAMS)
def start(request, tmp_path_factory):
    """Starts a member with more flags."""
    binary = PROGRAMS[request.param]()
    quick = ["--unsafe-no-fsync", "--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200"]
    return lambda *flags: start_etcd(tmp_path_factory.mktemp("keys"), binary=binary, flags=[*quick, *flags])


@pytest.fixture(scope="module")
def member(start):
    with start() as running:
        yield running


@pytest.fixture
def client(member):
    """A client of the shared member, which has no keys."""
    with Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.delete_prefix("")
        yield client


@pytest.fixture
def run_here(member, capsys):
    """Runs etcdctl in this process, and returns what it has printed."""

    def run_here(*words, at=member):
        capsys.readouterr()
        assert run([f"--endpoints={at.endpoint}", f"--command-timeout={PATIENCE_SECONDS}s", *map(str, words)]) == 0
        return capsys.readouterr()

    return run_here
