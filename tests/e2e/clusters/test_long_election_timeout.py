"""Requests to peers wait for an election timeout. A long one must do no harm if a peer hangs."""

import socket
from contextlib import ExitStack

from etcdkit.server.datadir.record import RecordFile
from tests.e2e.repairs import diverge, put_keys, start_cluster
from tests.harness import free_port, start_etcd
from tests.ours import ours_binary
from tests.patience import PATIENCE_SECONDS


def test_a_founder_does_not_wait_that_long_for_the_others(tmp_path):
    election_seconds, own_port = 50, free_port()
    with ExitStack() as stack:
        count = int(PATIENCE_SECONDS / election_seconds) + 1
        silent = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        ports = [own_port, *(each.getsockname()[1] for each in silent)]
        member = start_etcd(
            tmp_path,
            binary=ours_binary("etcd"),
            name=f"m{own_port}",
            peer_port=own_port,
            initial_cluster=",".join(f"m{port}=http://127.0.0.1:{port}" for port in ports),
            flags=[f"--election-timeout={election_seconds}000"],
            wait=False,
        )
        stack.callback(member.kill)

        member.wait_logged("starting etcd server")


def test_a_store_that_differs_serves_no_client_while_the_comparison_waits(tmp_path):
    with start_cluster(tmp_path, 4, steady=True) as cluster:
        leader = cluster.leader()
        member, hung, _ = (each for each in cluster.members if each is not leader)
        put_keys(cluster, member, "key")
        diverge(member)
        RecordFile(member.data_dir / "member").update(is_unchecked=True)
        starts = member.count("serving client traffic")

        with hung.running.paused():
            member.restart(flags=["--election-timeout=8000"], wait=False)
            assert member.running.process.wait(PATIENCE_SECONDS) == 1

        assert RecordFile(member.data_dir / "member").load().differs
        assert member.count("serving client traffic") == starts
