"""The peer port of a cluster whose clients need certificates, and whose users log in."""

import http.client
import json
from contextlib import closing, contextmanager

import pytest

from etcdkit.base.errors import EtcdError, LearnerNotReady, Unhealthy
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb import v3election_pb2, v3lock_pb2
from tests.support.certificates import Authority, Tls
from tests.support.harness_cluster import STEADY_FLAG, RunningCluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client

pytestmark = pytest.mark.slow(order=5)


class Site:
    """The users are root and app. Each has a certificate, and its name as its password."""

    def __init__(self, folder, peers):
        authority = Authority(folder, "ca")
        self.pairs = {name: authority.issue(name) for name in ("root", "app", "member")}
        own = self.pairs["member"]
        shared = [*own.flags("peer-"), f"--peer-trusted-ca-file={authority.cert}"]
        peer_flags = {
            "auto": ["--peer-auto-tls"],
            "shared": shared,
            "named": [*shared, "--peer-cert-allowed-cn=member"],
        }
        flags = (*own.flags(), f"--trusted-ca-file={authority.cert}", "--client-cert-auth", *peer_flags[peers])
        self.cluster = RunningCluster(folder, token="t", tls=Tls(flags, authority), password="root", environment=None)

    def context(self, name):
        context = Tls(()).context()
        if name:
            context.load_cert_chain(self.pairs[name].cert, self.pairs[name].key)
        return context

    def call(self, url, target, request, name="root", **login):
        with patient_client([url], ssl_context=self.context(name), **login) as client:
            return client.call(target, request)

    def post(self, url, path, name, headers, **fields):
        address, context = url.removeprefix("https://"), self.context(name)
        with closing(http.client.HTTPSConnection(address, timeout=PATIENCE_SECONDS, context=context)) as connection:
            connection.request("POST", path, json.dumps(fields), headers)
            response = connection.getresponse()
            return response.status, response.read()

    def token(self, name):
        request = pb.AuthenticateRequest(name=name, password=name)
        return self.call(self.leader.client_url, method.AUTH_AUTHENTICATE, request).token

    def start(self, member, binary, *flags):
        self.cluster.members.append(member)
        member.initial_cluster, member.binary, member.flags = self.cluster.list_peers(), binary, [STEADY_FLAG, *flags]
        member.start(wait=False)
        wait_until(lambda: member.count("serving client traffic"), "it serves", needs=member.running.process)

    def add_learner(self, member):
        request = pb.MemberAddRequest(peerURLs=[member.peer_url], isLearner=True)
        added = wait_until(
            lambda: self.call(self.leader.client_url, method.CLUSTER_MEMBER_ADD, request), ignoring=Unhealthy
        )
        return added.member.ID


@contextmanager
def started(folder, peers, binary, *flags):
    site = Site(folder, peers)
    with site.cluster:
        site.leader = site.cluster.new_member()
        site.start(site.leader, binary, *flags)
        url = site.leader.client_url
        for name in (b"root", b"app"):
            site.call(url, method.USER_ADD, pb.AuthUserAddRequest(name=name, password=name))
        site.call(url, method.USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=b"root", role=b"root"))
        site.leader_id = site.call(url, method.AUTH_ENABLE, pb.AuthEnableRequest()).header.member_id
        yield site


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with started(tmp_path_factory.mktemp("site"), "auto", ours_binary("etcd")) as site:
        yield site


def test_not_even_root_gets_keys_without_a_certificate(site):
    with pytest.raises(EtcdError, match="this peer port does not serve clients"):
        site.call(site.leader.peer_url, method.KV_RANGE, pb.RangeRequest(key=b"a"), "", user=b"root", password=b"root")


def test_lock_and_election_know_the_user_of_a_certificate(site):
    url = site.leader.client_url
    site.call(url, method.LEASE_GRANT, pb.LeaseGrantRequest(ID=7, TTL=600))
    for name, request, response in (
        ("Lock/Lock", v3lock_pb2.LockRequest(name=b"a", lease=7), v3lock_pb2.LockResponse),
        ("Election/Campaign", v3election_pb2.CampaignRequest(name=b"b", lease=7), v3election_pb2.CampaignResponse),
    ):
        with pytest.raises(EtcdError, match="permission denied"):
            site.call(url, method.method_of(name, response), request, "app")
        site.call(url, method.method_of(name, response), request)
        assert site.call(url, method.KV_RANGE, pb.RangeRequest(key=request.name + b"/7")).count == 1

    assert site.post(url, "/dashboard/api/key", "root", {"X-Etcd-Dashboard": "1"}, key="YQ==")[0] == 401


def test_promotions_and_the_dashboard(site):
    leader, follower, last = site.leader, site.cluster.new_member(), site.cluster.new_member()
    joining = (ours_binary("etcd"), "--initial-cluster-state=existing", "--avoid-leadership")
    follower_id = site.add_learner(follower)
    site.start(follower, *joining)
    root, app = site.token(b"root"), site.token(b"app")

    def promote_at_peer_port(token):
        status, _ = site.post(leader.peer_url, f"/members/promote/{follower_id}", "", {"Authorization": token})
        return status != 412 and status

    for token, status in ((b"", 401), (b"wrong.1", 401), (app, 403), (root, 200)):
        assert wait_until(lambda token=token: promote_at_peer_port(token)) == status

    request = pb.MemberPromoteRequest(ID=site.add_learner(last))

    def promote_by_certificate():
        return site.call(follower.client_url, method.CLUSTER_MEMBER_PROMOTE, request)

    with pytest.raises(LearnerNotReady):
        promote_by_certificate()
    site.start(last, *joining, "--client-cert-allowed-hostname=not-the-dashboard")
    members = wait_until(promote_by_certificate, ignoring=LearnerNotReady).members
    assert [member.isLearner for member in members] == [False] * 3
    root = site.token(b"root")  # the new member cannot know the age of the earlier login

    def ask(name, **fields):
        headers = {"X-Etcd-Dashboard": "1", "X-Etcd-Token": root}
        status, body = site.post(leader.client_url, f"/dashboard/api/{name}", "root", headers, **fields)
        assert status == 200, body
        return json.loads(body)

    wait_until(lambda: all(member.get("version") for member in ask("overview")["members"]), "each status")
    wait_until(lambda: not ask("top")["members"][1]["error"], "the follower's clients")
    ask("defragment", member=f"{follower_id:x}")


@pytest.mark.parametrize(("peers", "name", "status"), [("shared", "app", 401), ("named", "member", 412)])
def test_only_the_certificate_of_a_member_replaces_the_token(tmp_path, peers, name, status):
    """412: the change was proposed, but the leader is no learner."""
    with started(tmp_path, peers, ours_binary("etcd")) as site:
        assert site.post(site.leader.peer_url, f"/members/promote/{site.leader_id}", name, {})[0] == status


def test_the_jwt_of_an_old_password_promotes_no_member(tmp_path):
    (tmp_path / "secret").write_text("s" * 32)
    flag = f"--auth-token=jwt,sign-method=HS256,priv-key={tmp_path}/secret,ttl=1h"
    with started(tmp_path, "auto", ours_binary("etcd"), flag) as site:
        request = site.leader.peer_url, f"/members/promote/{site.leader_id}", "", {"Authorization": site.token(b"root")}
        assert site.post(*request)[0] == 412

        change = pb.AuthUserChangePasswordRequest(name=b"root", password=b"new")
        site.call(site.leader.client_url, method.USER_CHANGE_PASSWORD, change)

        assert site.post(*request)[0] == 401
