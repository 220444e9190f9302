"""Our member in clusters of etcd 3.6 and 3.7, with TLS and authentication, under writes and corruption checks.

If Go's etcd 3.7 replays a change of members at its start, it stores the voters in a random order, which Hash counts. So
the tests let a snapshot follow the last change, before they start it.
"""

import pytest

from etcdkit.base.behavior import BEHAVIORS
from tests.compat.secured import Load, SecuredCluster
from tests.compat.versions.downgrading import lower
from tests.support.machine import go_etcd

pytestmark = pytest.mark.slow(order=4)

SHORT_LOG = ("--snapshot-count=50", "--snapshot-catchup-entries=10")
PASSED = "finished peer corruption check"


def outrun_log(cluster, leader):
    """Write more than the leader's log in memory keeps."""

    def put(client):
        for number in range(130):
            client.kv.put(b"filler", b"%d" % number)

    cluster.ask(leader, put)


def leave_behind(cluster, follower, program, *, leader):
    """Have the follower catch up by a snapshot."""
    before = follower.count("applied snapshot")

    def has_installed():
        cluster.let_lead(leader)
        follower.kill()
        outrun_log(cluster, leader)
        cluster.replace(follower, program)
        return follower.count("applied snapshot") > before

    cluster.wait("a snapshot", has_installed)


def renew_through(cluster, follower):
    lease = cluster.ask(follower, lambda client: client.lease.grant(3600)).ID
    assert cluster.ask(follower, lambda client: client.lease.keep_alive_once(lease, timeout=10)).TTL == 3600


def wait_checked(cluster, leader):
    """Wait until the leader has compared the hashes of all members."""
    before = leader.count(PASSED)
    cluster.wait("a corruption check", lambda: cluster.let_lead(leader) or leader.count(PASSED) > before)


@pytest.mark.full(cases=["3.6.18"])
@pytest.mark.parametrize("go", ["3.6.18", "3.7.5"])
def test_a_full_member(tmp_path, go):
    go_etcd(go)
    name = go[:3]
    with SecuredCluster(tmp_path, SHORT_LOG) as cluster:
        first, second, third = cluster.found([go] * 3)
        with Load(cluster) as load:
            outrun_log(cluster, first)
            load.check()
            cluster.replace(first, "auto")
            second.kill()
            if name == "3.7":  # it does not need them
                for path in second.data_dir.glob("member/snap/*.snap"):
                    path.unlink()
            cluster.replace(second, "auto")
            told = {"etcdserver": BEHAVIORS[name].version, "etcdcluster": f"{name}.0", "storage": f"{name}.0"}
            assert cluster.versions(first) == cluster.versions(second) == told
            status = cluster.status(first)
            assert (status.version, status.storageVersion) == (told["etcdserver"], told["storage"])
            load.check()

            for leader, follower, program in ((first, third, go), (third, first, "auto")):
                leave_behind(cluster, follower, program, leader=leader)
                renew_through(cluster, follower)
                newcomer = cluster.join(go if leader.is_ours else "auto", through=follower)
                assert cluster.versions(newcomer)["etcdserver"].startswith(name)
                wait_checked(cluster, leader)
                load.check()
                cluster.remove(newcomer, through=follower)
                outrun_log(cluster, leader)
                load.check()

            cluster.replace(first, go)
            cluster.replace(second, go, kill=True)
            load.check()


def wait_lowered(cluster):
    ours = next(member for member in cluster.members if member.is_ours)
    cluster.wait("the downgrade's end", lambda: not cluster.status(ours).downgradeInfo.enabled)


# For each step: the cluster version, the program of each member, the leader.
WITHOUT_GO = [
    ("3.5", ["auto", "auto", "auto"], 0),
    ("3.6", ["3.6", "3.6", "3.6"], 0),
    ("3.7", ["3.7", "3.7", "3.7"], 1),
    ("3.6", ["auto", "3.6", "auto"], 2),
    ("3.5", ["3.5", "auto", "auto"], 0),
]
# Member 1 changes sides at each step. Each side leads one upgrade and one downgrade.
WITH_GO = [
    ("3.5", ["auto", "3.5.37", "3.5.37"], 0),
    ("3.6", ["3.6", "3.6", "3.6.18"], 0),
    ("3.7", ["3.7", "3.7.5", "3.7.5"], 2),
    ("3.6", ["auto", "auto", "3.6.18"], 2),
    ("3.5", ["auto", "3.5.37", "3.5.37"], 0),
]


@pytest.mark.full(cases=["ours"])
@pytest.mark.parametrize("steps", [WITHOUT_GO, WITH_GO], ids=["ours", "mixed"])
def test_up_to_3_7_and_back(tmp_path, steps):
    for program in {program for _, programs, _ in steps for program in programs if program.count(".") == 2}:
        go_etcd(program)
    with SecuredCluster(tmp_path, go_flags=["--snapshot-count=100"]) as cluster:
        members = cluster.found(steps[0][1])
        outrun_log(cluster, members[0])
        with Load(cluster) as load:
            for number, (name, programs, leads) in enumerate(steps[1:]):
                before, leader = steps[number][0], members[leads]
                if name < before:
                    cluster.let_lead(leader)
                    lower(cluster, leader, name)
                # An upgrade's leader is first, to lead its end. A downgrade's leader is last, for the same reason.
                order = sorted(range(3), key=lambda at: (at == leads) == (name < before))
                for at in order:
                    if name > before:
                        assert cluster.versions(leader)["etcdcluster"] == f"{before}.0"
                    if name > before and at != leads:
                        cluster.let_lead(leader)
                    cluster.replace(members[at], programs[at], kill=at == 0 or (at == 2 and name > before))
                    load.wait_writes()
                cluster.wait_version(name)
                wait_lowered(cluster)
                assert all(cluster.versions(member)["etcdserver"].startswith(name) for member in members)
                load.check()


def test_auto_holds_the_cluster_back_and_says_so(tmp_path):
    go_etcd("3.6.18")
    with SecuredCluster(tmp_path) as cluster:
        ours, _ = cluster.found(["auto", "3.6.18"])
        advice = "to upgrade the cluster, restart this member with --behave-as=3.6"
        cluster.wait("the advice", lambda: ours.count(advice))
        assert cluster.versions(ours) == {"etcdserver": BEHAVIORS["3.5"].version, "etcdcluster": "3.5.0"}
        cluster.replace(ours, "3.6")
        cluster.wait_version("3.6")
        assert ours.count(advice) == 1
