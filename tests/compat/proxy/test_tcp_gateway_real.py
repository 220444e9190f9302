"""`etcd gateway`: the same words as the real one's, and a cluster that is served while members behind it die."""

from pathlib import Path

import pytest

from etcdkit.cli.etcd.proxy_table import GATEWAY_DETAILS
from tests.support.compat.proxies import run_command, running_proxy
from tests.support.etcdctl import real_ctl
from tests.support.harness import free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

COMMAND_LINES = (
    "",
    "--foo start",
    "start --help",
    "start --foo",
    "start --retry-delay=x",
    "start --endpoints=",
    "start --endpoints=127.0.0.1",
    "start --endpoints=http://127.0.0.1:23790",
    "start --listen-addr=foo",
    "start --listen-addr=127.0.0.1:70000",
)


@pytest.mark.parametrize("line", COMMAND_LINES)
def test_the_same_words(line: str, tmp_path: Path) -> None:
    theirs, ours = (
        run_command(program, ["gateway", *line.split()], tmp_path)
        for program in (reference_binary("etcd"), ours_binary("etcd"))
    )

    if line == "start --help":  # Our help also has the command's rules.
        code, page, errors = theirs
        theirs = code, page.replace("Usage:", f"{GATEWAY_DETAILS}\n\nUsage:", 1), errors
    assert ours == theirs


def test_a_cluster_is_served_while_a_member_dies(tmp_path: Path) -> None:
    address = f"127.0.0.1:{free_port()}"

    with start_etcd_cluster(tmp_path, 3, binaries=[reference_binary("etcd")] * 3) as cluster:
        words = ["gateway", "start", f"--listen-addr={address}", f"--endpoints={cluster.endpoints}"]
        with running_proxy(ours_binary("etcd"), words, tmp_path / "gateway.log", ready="ready to proxy") as gateway:
            assert real_ctl(address, "put", "key", "before") == "OK\n"
            # Not the leader: the gateway cannot help that a write which is under way is lost with it.
            leader = cluster.leader()
            next(each for each in cluster.members if each is not leader).kill()
            # Two rounds: each member has its turn, the dead one too.
            read = "get", "key", "--print-value-only"
            assert [real_ctl(address, *read) for _ in range(6)] == ["before\n"] * 6
            assert gateway.log().count("deactivated endpoint") == 1
            assert real_ctl(address, "put", "key", "after") == "OK\n"
            for member in cluster.members:  # An orderly stop would wait for the dead one.
                member.kill()
