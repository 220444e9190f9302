"""--force-new-cluster on a learner whose voters are lost."""

import pytest

from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)


def test_it_becomes_the_only_voter_with_its_data(tmp_path):
    ours = ours_binary("etcd")
    with start_etcd_cluster(tmp_path, 1, binaries=[ours], password="secret") as cluster:
        [voter] = cluster.members
        cluster.ctl("put", "key", "kept")
        learner = cluster.add_member(learner=True, binary=ours)
        wait_until(lambda: learner.count("serving client traffic"))
        voter.kill()
        cluster.members.remove(voter)

        for flags in (["--force-new-cluster"], []):
            learner.restart(flags=flags)
            wait_until(lambda: list(learner.data_dir.glob("member/snap/*.snap")))

            assert cluster.ctl("get", "key") == "key\nkept\n"
            assert cluster.ctl("put", "new", "value") == "OK\n"
            [row] = cluster.ctl("member", "list").splitlines()
            assert row.endswith(f"{learner.name}, {learner.peer_url}, {learner.client_url}, false")
