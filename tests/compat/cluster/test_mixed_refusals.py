"""Our member proposes nothing that upstream members would apply differently."""

import json
import urllib.error
import urllib.request

import pytest

from etcdkit.base.errors import Compacted, FutureRev, PermissionDenied
from etcdkit.client.rpc import method
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.mixed import move_leader, wait_agreed
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

NEVER = pb.Compare(key=b"absent", target=pb.Compare.VERSION, result=pb.Compare.GREATER, version=0)


def put(key, **more):
    return pb.RequestOp(request_put=pb.PutRequest(key=key, **more))


def read_at(revision):
    return pb.RequestOp(request_range=pb.RangeRequest(key=b"price", revision=revision))


def nested(*operations):
    return pb.RequestOp(request_txn=pb.TxnRequest(success=operations).SerializeToString())


def compact_first_price(client):
    """Return the compacted revision, and the one after it."""
    old, new = (client.kv.put(b"price", value).header.revision for value in (b"1", b"2"))
    client.kv.compact(new)
    return old, new


def count_entries(client):
    return client.maintenance.status().raftIndex


def test_a_transaction_with_a_bad_revision_changes_no_member(tmp_path):
    binaries = [ours_binary("etcd"), go_etcd("3.5.37") / "etcd"]
    with start_etcd_cluster(tmp_path, 2, binaries=binaries, steady=True) as cluster:
        ours, theirs = cluster.members
        move_leader(cluster, theirs)
        with cluster.client(ours) as client, cluster.client(theirs) as leader:
            old, new = compact_first_price(leader)
            for error, request in (
                (Compacted, pb.TxnRequest(success=[put(b"order"), read_at(old)])),
                (FutureRev, pb.TxnRequest(success=[nested(put(b"order")), read_at(new + 1)])),
                (Compacted, pb.TxnRequest(compare=[NEVER], success=[put(b"order"), read_at(old)])),
            ):
                with pytest.raises(error):
                    client.call(method.KV_TXN, request)
            assert not leader.kv.get(b"order").kvs

            # A branch that only reads cannot split the cluster.
            assert client.call(method.KV_TXN, pb.TxnRequest(success=[put(b"fine")], failure=[read_at(old)])).succeeded
            # The follower has seldom applied the leader's last write when the transaction arrives.
            for number in range(100):
                revision = leader.kv.put(b"price", b"%d" % number).header.revision
                answer = client.call(method.KV_TXN, pb.TxnRequest(success=[read_at(revision), put(b"order")]))
                assert answer.responses[0].response_range.kvs[0].value == b"%d" % number
        wait_agreed(cluster.members)


def test_without_upstream_members_only_the_chosen_branch_counts(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster, cluster.client() as client:
        old, _ = compact_first_price(client)
        bad = [put(b"order"), read_at(old)]
        entries = count_entries(client)

        with pytest.raises(Compacted):
            client.call(method.KV_TXN, pb.TxnRequest(success=bad))

        assert count_entries(client) == entries  # an upstream member that joins later would replay it
        assert not client.call(method.KV_TXN, pb.TxnRequest(compare=[NEVER], success=bad)).succeeded


def test_a_transaction_outside_the_role_changes_no_member(tmp_path):
    binaries = [ours_binary("etcd"), reference_binary("etcd")]
    with start_etcd_cluster(tmp_path, 2, binaries=binaries, password="secret", steady=True) as cluster:
        ours, theirs = cluster.members
        with cluster.client(ours) as root, patient_client([ours.endpoint], user=b"app", password=b"pw") as app:

            def grant(key, kind):
                permission = auth_pb2.Permission(key=key, permType=kind)
                root.call(method.ROLE_GRANT_PERMISSION, pb.AuthRoleGrantPermissionRequest(name=b"app", perm=permission))

            root.call(method.USER_ADD, pb.AuthUserAddRequest(name=b"app", password=b"pw"))
            root.call(method.ROLE_ADD, pb.AuthRoleAddRequest(name=b"app"))
            root.call(method.USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=b"app", role=b"app"))
            grant(b"unreadable", auth_pb2.Permission.WRITE)

            for operation in (nested(put(b"other")), put(b"unreadable", prev_kv=True)):
                with pytest.raises(PermissionDenied):
                    app.call(method.KV_TXN, pb.TxnRequest(success=[operation]))
            with cluster.client(theirs) as upstream:
                assert not upstream.kv.get(b"other").kvs and not upstream.kv.get(b"unreadable").kvs

            grant(b"other", auth_pb2.Permission.WRITE)
            assert app.call(method.KV_TXN, pb.TxnRequest(success=[nested(put(b"other"))])).succeeded


def ask_v2(member, verb, target):
    request = urllib.request.Request(f"{member.client_url}/v2/keys/{target}", method=verb)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)


@pytest.mark.parametrize(("change", "is_restarted"), [("refresh", False), ("refresh", True), ("dir", False)])
def test_a_member_that_joins_later_agrees_about_a_directorys_ttl(tmp_path, change, is_restarted):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:
        [ours] = cluster.members
        ask_v2(ours, "PUT", "jobs?dir=true&ttl=1000")
        assert ask_v2(ours, "PUT", f"jobs?{change}=true&prevExist=true&ttl=5000")["node"]["ttl"] > 3000
        if is_restarted:
            ours.kill()
            ours.start()

        theirs = cluster.add_member(binary=reference_binary("etcd"), flags=["--enable-v2"])

        for member in (ours, theirs):
            assert ask_v2(member, "GET", "jobs?quorum=true")["node"]["ttl"] > 3000
        refusal = ask_v2(ours, "PUT", f"jobs?{change}=true&prevExist=true&ttl=9000")
        assert refusal["errorCode"] == 300 and "one member" in refusal["cause"] and "TTL on a key" in refusal["cause"]
