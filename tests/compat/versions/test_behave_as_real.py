"""What clients see of a member that behaves as 3.6 or 3.7, beside the real program of that version.

One member of each kind answers all questions; each test compares one topic.
"""

import json
import re
from types import SimpleNamespace

import pytest

from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError
from etcdkit.pb import auth_pb2, health_pb2
from etcdkit.pb import rpc_pb2 as pb
from tests.compat.gateway_requests import Request, ask
from tests.compat.monitoring.metrics import scrape
from tests.compat.security.streams import ask_stream
from tests.support.compat.auth_matrix import CHEAP, set_up
from tests.support.compat.auth_operations import Player, Step
from tests.support.compat.both import NEWER_VERSIONS, Client, path_of, run_on_version
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

UNKNOWN_ORDER = pb.RangeRequest(key=b"a", sort_order=77)
IN_TXN = pb.TxnRequest(failure=[pb.RequestOp(request_range=UNKNOWN_ORDER)])
FAULTY_PUT = pb.RequestOp(request_put=pb.PutRequest(key=b"missing", ignore_value=True, lease=9))
FAULTY_RANGE = pb.RequestOp(request_range=pb.RangeRequest(key=b"a", revision=99))
GATEWAY = (
    Request("/v3/kv/put", '{"key":"YQ","value":"Y-Q_"}'),
    Request("/v3/kv/range", '{"key":"YQ=="}'),
    Request("/v3/kv/range"),
    Request("/v3/kv/range", '{"key":"YQ==","revision":99}'),
    Request("/v3/kv/range", "{"),
    Request("/v3/kv/range", method="GET"),
    Request("/v3/kv/nothing"),
    Request("/v3/lease/revoke", '{"ID":7}'),
    Request("/v2/keys/a", "", method="GET"),
)
GATEWAY_WITH_AUTH = (
    Request("/v3/kv/range", '{"key":"YQ=="}', headers=(("Authorization", "wrong.1"),)),
    Request("/v3/maintenance/snapshot"),
    Request("/v3/auth/status"),
)
NEW_METRICS = re.compile(
    "etcd_server_(feature_enabled|(range|request)_duration)|etcd_network_known_peers|process_network|.*watch_send_loop"
)


def ask_gateway(server, requests):
    """Go's encoder adds spaces at random, so the bodies are compared as values."""
    answers = [ask(server, request) for request in requests]
    return [
        (status, headers.get("content-type"), json.loads(body) if body.startswith(b"{") else body)
        for status, headers, body in answers
    ]


def ask_with_bad_version(client):
    metadata = ((b"client-api-version", b"3.\xff"),)
    with pytest.raises(EtcdError) as unary:
        client.channel.unary(path_of("Lease/LeaseLeases"), b"", PATIENCE_SECONDS, metadata)
    with pytest.raises(EtcdError) as stream:
        client.channel.stream(path_of("Maintenance/Snapshot"), metadata).read(PATIENCE_SECONDS)
    return [(caught.value.code, caught.value.text) for caught in (unary, stream)]


def ask_with_auth(player):
    steps = [
        Step(b"root", "Auth/RoleAdd", pb.AuthRoleAddRequest(name=b"root")),
        Step(
            b"root",
            "Auth/RoleGrantPermission",
            pb.AuthRoleGrantPermissionRequest(name=b"root", perm=auth_pb2.Permission(key=b"a")),
        ),
        Step(b"root", "Auth/RoleGet", pb.AuthRoleGetRequest(role=b"root")),
        Step(b"", "Auth/Authenticate", pb.AuthenticateRequest(name=b"reader", password=b"reader")),
    ]
    for caller in (b"", b"stranger", b"reader"):
        steps.append(Step(caller, "Auth/AuthStatus", pb.AuthStatusRequest()))
        steps += [Step(caller, f"Maintenance/{name}", pb.HashRequest()) for name in ("Hash", "HashKV", "Defragment")]
    return [player.play(step) for step in steps]


def watch_one_event(client):
    stream = client.channel.stream(path_of("Watch/Watch"))
    stream.write(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"w")).SerializeToString())
    stream.read(PATIENCE_SECONDS)
    client.call("KV/Put", pb.PutRequest(key=b"w"), pb.PutResponse)
    stream.read(PATIENCE_SECONDS)
    stream.cancel()


def script(server):
    seen = SimpleNamespace(gateway=ask_gateway(server, GATEWAY))
    with Client(server.endpoint) as client:
        seen.order = [client.status("KV/Range", UNKNOWN_ORDER.SerializeToString())]
        seen.order.append(client.status("KV/Txn", IN_TXN.SerializeToString()))
        faulty = [pb.TxnRequest(success=ops) for ops in ([FAULTY_PUT], [FAULTY_RANGE, FAULTY_PUT])]
        seen.txn_errors = [client.status("KV/Txn", txn.SerializeToString()) for txn in faulty]
        seen.client_version = ask_with_bad_version(client)
        seen.health = client.call("/grpc.health.v1.Health/List", pb.HashRequest(), health_pb2.HealthListResponse)
        watch_one_event(client)
        client.status("KV/Txn", b"")
    seen.metrics = scrape(server)
    player = Player(server.endpoint)
    set_up(player)
    seen.auth = ask_with_auth(player)
    player.close()
    seen.gateway_with_auth = ask_gateway(server, GATEWAY_WITH_AUTH)
    return seen


@pytest.fixture(scope="module", params=NEWER_VERSIONS)
def seen(request, tmp_path_factory):
    flags = (*CHEAP, "--feature-gates=CompactHashCheck=true,AllBeta=false")
    return run_on_version(tmp_path_factory.mktemp("faces"), request.param, script, flags=flags)


@pytest.mark.parametrize(
    "topic", ["gateway", "order", "txn_errors", "client_version", "health", "auth", "gateway_with_auth"]
)
def test_the_answers_are_the_same(seen, topic):
    assert getattr(seen.ours, topic) == getattr(seen.theirs, topic)


def test_the_new_metrics_are_the_same(seen):
    theirs, ours = seen.theirs.metrics, seen.ours.metrics

    def describe(shown):
        return {name: (kind, shown.labels[name]) for name, kind in shown.kinds.items() if NEW_METRICS.match(name)}

    assert describe(ours) == describe(theirs)
    # All series, with their buckets. Go's own start makes requests, too.
    series = [name for name in theirs.samples if NEW_METRICS.match(name) and not re.search("Cluster|Alarm", name)]
    assert [name for name in series if name not in ours.samples] == []
    counts = [name for name in series if re.search('feature_enabled|known_peers|_count.*"(false|Put|Readonly)', name)]
    assert {name: ours.samples[name] for name in counts} == {name: theirs.samples[name] for name in counts}
    sent = [name for name in series if re.search("watch_stream_duration.*_count", name)]
    assert all(ours.samples[name] == 1 for name in sent)


@pytest.mark.parametrize("version", NEWER_VERSIONS)
def test_a_learner_in_their_cluster(tmp_path, version):
    """Ours takes its version from the cluster that it joins."""
    binaries = (go_etcd(version) / "etcd", ours_binary("etcd"))
    ctl = [str(go_etcd(version) / "etcdctl")]
    answers = []
    with start_etcd_cluster(tmp_path, 1, binaries=binaries[:1], flags=["--max-learners=2"]) as cluster:
        wait_until(lambda: "storageVersion" in cluster.ctl("endpoint", "status", "-wjson", ctl=ctl))
        for binary in binaries:
            learner = cluster.add_member(learner=True, binary=binary, flags=["--max-learners=2"], ctl=ctl)
            player = Player(learner.endpoint)
            put = Step(b"", "KV/Put", pb.PutRequest(key=b"a"))
            wait_until(lambda player=player, put=put: "learner" in player.play(put).text)
            watch = ask_stream(player, "Watch/Watch", pb.WatchCreateRequest(key=b"a"), b"")
            answers.append((player.play(put)[:2], watch, ask_gateway(learner, [GATEWAY[0], Request("/v3/watch")])))
            player.close()

    assert answers[1] == answers[0]
    assert answers[1][0] == (FAILED_PRECONDITION, "etcdserver: rpc not supported for learner")
