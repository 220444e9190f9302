"""The failpoints exist and strike, also in a compiled checkout. `make robustness` runs upstream's suite with them."""

import http.client
import subprocess
import sys
from contextlib import suppress

import pytest

from etcdkit import Client, EtcdError
from etcdkit.server.snapshot.log_compaction import STEP_ENTRIES
from tests.robustness.gofail import EXIT_PANIC
from tests.robustness.places import BEFORE, PLACES, Place, has_records, wrap
from tests.support.harness import free_port, start_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY


def launch(tmp_path, variables, **arguments):
    program = tmp_path / "launcher"
    if not program.exists():
        program.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m tests.robustness.launcher "$@"\n')
        program.chmod(0o755)
    environment = {"PYTHONPATH": str(REPOSITORY), "FAILPOINT_STRIKES": str(tmp_path / "strikes"), **variables}
    return start_etcd(tmp_path, binary=program, environment=environment, **arguments)


def read_strikes(tmp_path):
    return {line.partition("=")[0] for line in (tmp_path / "strikes").read_text().splitlines()}


def ask(address, method, path, body=None):
    connection = http.client.HTTPConnection(address, timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


@pytest.mark.slow
def test_each_place_is_reached(tmp_path):
    variables = {"GOFAIL_FAILPOINTS": ";".join(f'{name}=sleep("0s")' for name in PLACES)}
    with (
        launch(tmp_path, variables, name="leader", flags=["--snapshot-catchup-entries=1"]) as leader,
        Client(leader.client_url, timeout=PATIENCE_SECONDS) as client,
    ):
        with client.watch("key"):
            revisions = [client.put("key", "value") for _ in range(2 * STEP_ENTRIES)]
        client.maintenance.compact(revisions[-1], physical=True)
        client.maintenance.defragment(leader.client_url)

        # The log is cut by now, so a new member needs a snapshot.
        port = free_port()
        client.cluster.add(f"http://127.0.0.1:{port}", learner=True)
        members = f"leader={leader.peer_url},learner=http://127.0.0.1:{port}"
        joining = {"peer_port": port, "initial_cluster": members, "flags": ["--initial-cluster-state=existing"]}
        with launch(tmp_path, variables, name="learner", wait=False, **joining) as learner:
            wait_until(
                lambda: read_strikes(tmp_path) == set(PLACES),
                lambda: set(PLACES) - read_strikes(tmp_path),
                needs=learner.process,
            )


@pytest.mark.slow
def test_a_failpoint_strikes_only_while_it_is_active(tmp_path):
    address = f"127.0.0.1:{free_port()}"
    with (
        launch(tmp_path, {"GOFAIL_HTTP": address}) as member,
        Client(member.client_url, timeout=PATIENCE_SECONDS) as client,
    ):
        assert ask(address, "GET", "/") == (200, "".join(f"{name}=\n" for name in PLACES))
        assert ask(address, "PUT", "/unknown", "panic")[0] == 400
        assert ask(address, "PUT", "/raftAfterSave", "return(1)")[0] == 400

        assert ask(address, "PUT", "/raftAfterSave", 'sleep("0.01s")')[0] == 204
        client.put("key", "value")
        assert ask(address, "DELETE", "/raftAfterSave")[0] == 204
        assert read_strikes(tmp_path) == {"raftAfterSave"}
        (tmp_path / "strikes").unlink()

        client.put("key", "value")
        assert ask(address, "PUT", "/compactAfterCommitScheduledCompact", "panic")[0] == 204
        revision = client.put("key", "value")
        assert not (tmp_path / "strikes").exists()

        with suppress(EtcdError):  # the response races with the commit
            client.maintenance.compact(revision)
        assert member.process.wait(PATIENCE_SECONDS) == EXIT_PANIC
        assert read_strikes(tmp_path) == {"compactAfterCommitScheduledCompact"}


class Product:
    def write(self):
        pass

    def steps(self):
        yield


@pytest.mark.parametrize(
    ("place", "reason"),
    [
        (Place(BEFORE, Product, "renamed"), "is missing, or compiled"),
        (Place(BEFORE, bytes, "join"), "is missing, or compiled"),
        (Place(BEFORE, Product, "steps"), "returns before it does its work"),
        (Place(BEFORE, Product, "write", has_records), "has other parameters"),
        (Place(BEFORE, Product, "write", caller=http), "is not called by http"),
    ],
)
def test_an_outdated_place_is_refused(place, reason):
    with pytest.raises(TypeError, match=reason):
        wrap("name", place, failpoints=None)


@pytest.mark.medium
def test_each_place_exists():
    """The launcher wraps all places before it reads its flags."""
    command = [sys.executable, "-m", "tests.robustness.launcher", "--version"]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True)

    assert done.returncode == 0 and done.stdout.startswith("etcd Version"), done.stderr
