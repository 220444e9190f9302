"""Our spans are those of upstream 3.7, and they appear below those of kube-apiserver."""

import http.client
import json
import os
import subprocess
from contextlib import closing, suppress
from pathlib import Path

import pytest

from benchmarks.member_urls import UNVERIFIED
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb import v3lock_pb2
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.certificates import Authority
from tests.support.collector import CALLER_SPAN, Collector, attributes_of, traceparent
from tests.support.harness import free_port, start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

PUT = rpc.PutRequest(key=b"a", value=b"secret", lease=7)
CALLS = [
    ("Lease/LeaseGrant", rpc.LeaseGrantRequest(ID=7, TTL=600)),
    ("KV/Put", PUT),
    ("KV/Put", rpc.PutRequest(key=b"a", lease=8)),
    ("KV/Range", rpc.RangeRequest(key=b"a", range_end=b"b", limit=3, keys_only=True)),
    ("KV/Range", rpc.RangeRequest(key=b"a", revision=99)),
    ("KV/RangeStream", rpc.RangeRequest(key=b"a", count_only=True)),
    (
        "KV/Txn",
        rpc.TxnRequest(compare=[{"key": b"c", "target": "VALUE", "value": b"secret"}], success=[{"request_put": PUT}]),
    ),
    ("KV/Txn", rpc.TxnRequest(failure=[{"request_range": {"key": b"a"}}])),
    ("KV/DeleteRange", rpc.DeleteRangeRequest(key=b"a", range_end=b"c")),
    ("KV/Compact", rpc.CompactionRequest(revision=2)),
    ("KV/Compact", rpc.CompactionRequest(revision=3, physical=True)),
    ("Watch/Watch", rpc.WatchRequest(create_request={"key": b"w", "range_end": b"\0", "prev_kv": True})),
    ("Lease/LeaseKeepAlive", rpc.LeaseKeepAliveRequest(ID=7)),
    ("Lock/Unlock", v3lock_pb2.UnlockRequest(key=b"lock")),
    ("Lease/LeaseRevoke", rpc.LeaseRevokeRequest(ID=7)),
    ("Auth/UserAdd", rpc.AuthUserAddRequest(name=b"user", password=b"secret")),
    ("Maintenance/Status", rpc.StatusRequest()),
]


def make_call(channel, number, name, request):
    metadata = [(b"traceparent", traceparent(number).encode()), (b"tracestate", b"a=b")]
    with channel.stream(RPC_BY_NAME[name].path, metadata) as stream, suppress(EtcdError):
        stream.write(request.SerializeToString())
        if name == "Watch/Watch":
            stream.read(PATIENCE_SECONDS)
            return
        stream.finish_writing()
        while stream.read(PATIENCE_SECONDS) is not None:
            pass


def describe(spans, port):
    names = {span.span_id.hex(): span.name for span in spans} | {CALLER_SPAN: "caller"}
    described = []
    for span in sorted(spans, key=lambda span: span.name):
        attributes = attributes_of(span)
        if "server.port" in attributes:
            attributes["server.port"] -= port
        events = [event.name for event in span.events]
        parent = names[span.parent_span_id.hex()]
        described.append((span.name, span.kind, parent, span.status.code, span.trace_state, attributes, events))
    return described


def collect(folder, binary):
    folder.mkdir()
    with Collector() as collector:
        flags = [*collector.flags, "--distributed-tracing-instance-id=m1", "--bcrypt-cost=4"]
        with (
            start_etcd(folder, binary=binary, flags=flags) as member,
            closing(BlockingChannel(member.endpoint)) as channel,
        ):
            for number, call in enumerate(CALLS, 1):
                make_call(channel, number, *call)
    assert "secret" not in str(collector.batches)
    assert attributes_of(collector.batches[0].resource) == {"service.name": "etcd", "service.instance.id": "m1"}
    return {number: describe(collector.spans(number), member.port) for number in range(1, len(CALLS) + 1)}


def test_the_spans_are_those_of_upstream(tmp_path):
    expected = collect(tmp_path / "upstream", go_etcd("3.7.5") / "etcd")

    assert all(expected.values())
    assert collect(tmp_path / "ours", ours_binary("etcd")) == expected


def start_api_server(folder, member, collector, port):
    pair = Authority(folder, "ca").issue("apiserver")
    tracing = {"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "TracingConfiguration"}
    (folder / "tracing.json").write_text(json.dumps(tracing | {"endpoint": collector.address}))
    (folder / "tokens.csv").write_text("token,admin,1,system:masters\n")
    flags = f"""--etcd-servers={member.client_url} --tracing-config-file=tracing.json --token-auth-file=tokens.csv
        --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --secure-port={port}
        --tls-cert-file={pair.cert} --tls-private-key-file={pair.key} --service-account-issuer=https://localhost
        --service-account-key-file={pair.key} --service-account-signing-key-file={pair.key}"""
    with (folder / "apiserver.log").open("w") as log:
        command = [Path(os.environ["KUBE_BIN"], "kube-apiserver").resolve(), *flags.split()]
        return subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)


@pytest.mark.skipif("KUBE_BIN" not in os.environ, reason="needs KUBE_BIN=$(tools/kubernetes.sh)")
def test_our_span_is_below_that_of_kube_apiserver(tmp_path):
    port = free_port()

    def create_namespace():
        headers = {"Authorization": "Bearer token", "Content-Type": "application/json", "traceparent": traceparent(1)}
        with closing(http.client.HTTPSConnection("127.0.0.1", port, context=UNVERIFIED)) as connection:
            connection.request("POST", "/api/v1/namespaces", '{"metadata": {"name": "traced"}}', headers)
            return connection.getresponse().status == 201

    def find_ancestry():
        spans = {span.span_id: span for span in collector.spans(1)}
        key = "/registry/namespaces/traced"
        line = [span for span in spans.values() if attributes_of(span).get("success_first_key") == key]
        while line and line[-1].parent_span_id in spans:
            line.append(spans[line[-1].parent_span_id])
        return line if line and line[-1].parent_span_id.hex() == CALLER_SPAN else None

    with (
        Collector() as collector,
        start_etcd(tmp_path, binary=ours_binary("etcd"), flags=collector.flags) as member,
        start_api_server(tmp_path, member, collector, port) as server,
    ):
        try:
            wait_until(create_namespace, (tmp_path / "apiserver.log").read_text, ignoring=(OSError,), needs=server)
            operation, ours, theirs, *_, request = wait_until(find_ancestry)
        finally:
            server.kill()

    assert operation.name == "txn"
    assert (ours.name, ours.kind) == ("etcdserverpb.KV/Txn", ours.SPAN_KIND_SERVER)
    assert (theirs.name, theirs.kind) == ("etcdserverpb.KV/Txn", theirs.SPAN_KIND_CLIENT)
    assert request.name.startswith("POST")
