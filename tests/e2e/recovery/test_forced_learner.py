"""--force-new-cluster on a learner whose voters are lost."""

import pytest

from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)


@pytest.mark.parametrize("was_forced_by", [None, "1.0.0"])
def test_it_becomes_the_only_voter_with_its_data(tmp_path, was_forced_by):
    ours = ours_binary("etcd")
    ruining = was_forced_by and released_etcd(was_forced_by)
    with start_etcd_cluster(tmp_path, 1, binaries=[ours], password="secret") as cluster:
        [voter] = cluster.members
        cluster.ctl("put", "key", "kept")
        learner = cluster.add_member(learner=True, binary=ours)
        wait_until(lambda: learner.count("serving client traffic"))
        voter.kill()
        cluster.members.remove(voter)
        if ruining:
            learner.restart(binary=ruining, flags=["--force-new-cluster"], wait=False)
            assert learner.running.process.wait(PATIENCE_SECONDS) != 0

        for binary, flags in ((ours, ["--force-new-cluster"]), (ours, []), (ruining or ours, [])):
            learner.restart(binary=binary, flags=flags)
            wait_until(lambda: learner.count("saved snapshot"))

            assert cluster.ctl("get", "key") == "key\nkept\n"
            assert cluster.ctl("put", "new", "value") == "OK\n"
            [row] = cluster.ctl("member", "list").splitlines()
            assert row.endswith(f"{learner.name}, {learner.peer_url}, {learner.client_url}, false")
