"""A rolling defragmentation of real members, and of ours."""

import re
from collections.abc import Iterator

import pytest

from tests.support.etcdctl import ctl
from tests.support.harness_cluster import RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=3)

QUOTA_BYTES = 4_000_000
ROLLING = ("defrag", "--cluster", "--rolling", "--command-timeout=20s")


@pytest.fixture(scope="module", params=["real", "ours"])
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    binaries = [reference_binary("etcd") if request.param == "real" else ours_binary("etcd")] * 3
    folder = tmp_path_factory.mktemp("cluster")
    flags = [f"--quota-backend-bytes={QUOTA_BYTES}"]
    flags += ["--reclaim-space-at-percent=0"] if request.param == "ours" else []  # only the command may make room
    with start_etcd_cluster(folder, 3, binaries=binaries, flags=flags) as running:
        yield running


def fill(cluster: RunningCluster) -> None:
    """Write until the quota is reached, then give the space free."""
    with pytest.raises(RuntimeError, match="database space exceeded"):
        while True:
            cluster.ctl("put", "key", "v" * 100_000)
    wait_until(lambda: "NOSPACE" in cluster.ctl("alarm", "list"))
    revision = re.findall(r'"revision":(\d+)', cluster.ctl("get", "key", "--keys-only", "-w", "json"))[0]
    cluster.ctl("compaction", revision)


def test_members_follow_each_other_and_the_alarm_goes(cluster: RunningCluster) -> None:
    fill(cluster)
    leader = cluster.leader()

    # Members that take no writes do not notice their free space, so none is skipped while the alarm is raised.
    done = ctl(cluster.members[0].endpoint, *ROLLING, "--disarm", "--min-free=99%")

    assert done.returncode == 0, done.stderr
    rows = re.findall(r"Finished defragmenting etcd member\[http://(\S+)\]: [0-9.]+ MB -> ", done.stdout)
    assert sorted(rows) == sorted(member.endpoint for member in cluster.members)
    assert rows[-1] == leader.endpoint or cluster.leader() is not leader  # There may have been an election.
    assert "Disarmed NOSPACE of member " in done.stdout
    assert cluster.ctl("alarm", "list") == ""

    def has_no_gain() -> bool:
        again = ctl(cluster.members[0].endpoint, *ROLLING, "--min-free=2MB")
        assert again.returncode == 0, again.stderr
        return again.stdout.count("Skipped etcd member[") == 3

    wait_until(has_no_gain)  # A member may have been defragmented before it had compacted.
    cluster.ctl("put", "key", "value")


def test_nothing_is_done_while_a_member_is_down(cluster: RunningCluster) -> None:
    stopped = cluster.members[2]
    stopped.stop()
    try:
        cluster.wait_until_healthy()
        done = ctl(cluster.members[0].endpoint, *ROLLING, "--min-free=0")
    finally:
        stopped.restart()
        cluster.wait_until_healthy()
    assert (done.returncode, done.stdout) == (1, "")
    assert f"member[http://{stopped.endpoint}] does not answer" in done.stderr


def test_a_learner_is_skipped(cluster: RunningCluster, request: pytest.FixtureRequest) -> None:
    is_real = request.node.callspec.params["cluster"] == "real"
    learner = cluster.add_member(learner=True, binary=reference_binary("etcd") if is_real else ours_binary("etcd"))
    wait_until(lambda: learner.endpoint in cluster.ctl("member", "list"))

    done = ctl(cluster.members[0].endpoint, *ROLLING, "--disarm")

    assert done.returncode == 0, done.stderr
    assert f"Skipped etcd member[http://{learner.endpoint}]: a learner" in done.stdout
    assert done.stdout.count("Finished defragmenting") == 3
