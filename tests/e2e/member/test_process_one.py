"""As process 1 of a container, a program gets only the signals for which it has a handler."""

import os
import signal
import subprocess

import pytest

from tests.support.harness import clean_environment, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow(order=4), pytest.mark.needs("namespaces", "ps", "lsof")]


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    with start_etcd(tmp_path_factory.mktemp("member"), binary=reference_binary("etcd")) as member:
        yield member


def output_of(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize(
    "line",
    [
        "etcd gateway start --endpoints={endpoint} --listen-addr={free}",
        "etcd grpc-proxy start --endpoints={endpoint} --listen-addr={free}",
        "etcdctl watch key --endpoints={endpoint} --dial-timeout=5m",
        "etcdutl defrag --data-dir={data_dir}",  # it waits for the member's lock
    ],
)
def test_a_program_exits_on_a_signal(member, tmp_path, line, number):
    fields = {"endpoint": member.endpoint, "data_dir": member.data_dir, "free": f"127.0.0.1:{free_port()}"}
    program, *words = (word.format(**fields) for word in line.split())
    command = ["unshare", "--map-root-user", "--pid", "--kill-child", ours_binary(program), *words]
    opened = "member/snap/db" if program == "etcdutl" else "TCP"

    with subprocess.Popen(command, cwd=tmp_path, env=clean_environment()) as outer:
        try:
            pid = wait_until(lambda: output_of("ps", "-o", "pid=", "--ppid", str(outer.pid)), needs=outer)
            wait_until(lambda: opened in output_of("lsof", "-nPp", pid), needs=outer, pause_seconds=0.3)
            os.kill(int(pid), number)

            cleans_up = (program, number) == ("etcdutl", signal.SIGINT)
            assert outer.wait(PATIENCE_SECONDS) == (130 if cleans_up else 2)
        finally:
            outer.kill()
