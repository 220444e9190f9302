"""etcdctl says what a change of members costs, and what a timeout leaves behind."""

import socket
import subprocess

import pytest

from etcdkit import Client, admin
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.main import run
from etcdkit.client.core.failure import timeout_error
from etcdkit.client.rpc.client import RpcClient
from tests.support.harness import free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def start(tmp_path):
    def start(size, *flags):
        return start_etcd_cluster(tmp_path, size, binaries=[ours_binary("etcd")] * size, flags=flags, steady=True)

    return start


@pytest.mark.parametrize(("size", "flags", "warns"), [(1, [], True), (1, ["--learner"], False), (2, [], False)])
def test_member_add_warns_if_the_quorum_needs_the_new_member(start, size, flags, warns):
    with start(size, "--strict-reconfig-check=false") as cluster:
        words = ["member", "add", "new", f"--peer-urls=http://127.0.0.1:{free_port()}", *flags]
        command = [ours_binary("etcdctl"), f"--endpoints={cluster.endpoints}", f"--command-timeout={PATIENCE_SECONDS}s"]
        done = subprocess.run([*command, *words], capture_output=True, text=True, check=True)
    output, errors = done.stdout, done.stderr
    assert "ETCD_NAME" in output and "quorum" not in output
    assert ("no quorum" in errors and "--learner" in errors) if warns else not errors


def test_member_add_suggests_the_flag_for_a_url(tmp_path):
    with pytest.raises(Exit, match="too many arguments, did you mean --peer-urls=HTTP://a:1$"):
        run([f"--endpoints=unix://{tmp_path}/nothing", "member", "add", "new", "HTTP://a:1"])


def test_a_defragmentation_may_go_on_only_if_it_was_sent(tmp_path, capsys, monkeypatch):
    def defragment():
        with pytest.raises(Exit):
            run([f"--endpoints=unix://{tmp_path}/nothing", "--command-timeout=200ms", "defrag"])
        return capsys.readouterr().err

    def answer_too_late(*arguments):
        raise timeout_error()

    assert "goes on" not in defragment()
    monkeypatch.setattr(RpcClient, "_attempt", answer_too_late)
    assert "goes on after this timeout" in defragment()


def test_usage_names_why_it_has_timed_out():
    def read_error():
        with pytest.raises(admin.AdminError) as caught, Client(address, timeout=0.2) as client:
            admin.usage(client)
        return str(caught.value)

    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{port.getsockname()[1]}"
        wait_until(lambda: address in read_error(), read_error)  # the time may be over before it has dialled
