"""Requests to peers wait for an election timeout. A long one must do no harm if a peer hangs."""

import pytest

from etcdkit.server.datadir.record import RecordFile
from tests.support.faults.repairs import diverge, put_keys, start_cluster
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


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
