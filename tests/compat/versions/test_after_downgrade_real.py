"""After a downgrade, members agree about v2 keys or refuse them, and members of the lower version can join."""

import json
import urllib.request

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.compat.secured import SecuredCluster, call
from tests.compat.versions.downgrading import lower
from tests.support.compat.v2_http import ask_once
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=3)


def wait_version(cluster, version):
    def has_it(member):
        with urllib.request.urlopen(f"{member.client_url}/version", timeout=PATIENCE_SECONDS) as response:
            told = json.load(response)
        return told["etcdcluster"] == told["storage"] == version

    wait_until(lambda: all(map(has_it, cluster.members)))


@pytest.fixture
def downgraded(tmp_path):
    """Our member and Go's, both still 3.6, in a cluster that has come down to 3.5."""
    go = go_etcd("3.6.18")
    with start_etcd_cluster(tmp_path, 2, binaries=[ours_binary("etcd"), go / "etcd"]) as cluster:
        cluster.members[0].restart(flags=["--behave-as=3.6"])
        wait_version(cluster, "3.6.0")
        cluster.ctl_when_settled("downgrade", "enable", "3.5", ctl=[str(go / "etcdctl")])
        wait_version(cluster, "3.5.0")
        yield cluster


@pytest.mark.parametrize("successor", ["ours", "3.5.37"])
def test_v2_indexes_agree_with_a_former_member_of_go(downgraded, successor):
    ours, other = downgraded.members
    ours.restart(flags=[])
    binary = ours_binary("etcd") if successor == "ours" else go_etcd(successor) / "etcd"
    other.restart(binary=binary, flags=["--enable-v2"])

    status, body = ask_once(ours, "PUT", "/v2/keys/lock?value=old")
    assert status == 201, body
    index = json.loads(body)["node"]["modifiedIndex"]
    assert ask_once(ours, "PUT", f"/v2/keys/lock?value=new&prevIndex={index}")[0] == 200

    nodes = [json.loads(ask_once(member, "GET", "/v2/keys/lock?quorum=true")[1])["node"] for member in (ours, other)]
    assert nodes[0] == nodes[1] and nodes[0]["value"] == "new"


def test_v2_writes_are_refused_if_a_later_snapshot_of_go_has_lost_count(downgraded):
    ours, other = downgraded.members
    ours.restart(flags=[])
    other.restart(flags=["--snapshot-count=1"])
    for _ in range(3):
        downgraded.ctl("put", "k", "v")
    other.restart(binary=ours_binary("etcd"), flags=[])

    for member in (ours, other):
        status, body = ask_once(member, "PUT", "/v2/keys/lock?value=old")
        assert status == 500 and "the members have different v2 indexes" in body


def test_members_of_3_6_join_after_a_cancelled_downgrade_from_3_7(tmp_path):
    go_etcd("3.6.18")
    with SecuredCluster(tmp_path) as cluster:
        high, low = cluster.found(["3.7", "3.7"])
        cluster.wait_version("3.7")
        lower(cluster, high, "3.6")
        cluster.replace(low, "3.6")
        cluster.ask(high, call("Maintenance/Downgrade", pb.DowngradeRequest(action=pb.DowngradeRequest.CANCEL)))

        for program in ("auto", "3.6.18"):
            cluster.let_lead(high)
            newcomer = cluster.join(program, through=high)
            assert cluster.versions(newcomer)["etcdserver"].startswith("3.6")
