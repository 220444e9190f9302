"""Which calls a member traces, and what a broken collector costs."""

import http.client
import json
import signal
import socket
import subprocess
import sys
from contextlib import closing

import pytest

from etcdkit import Client, EtcdError
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.collector import Collector, attributes_of, traceparent
from tests.support.harness import free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

ALL = "--distributed-tracing-sampling-rate=1000000"


def start(folder, *flags, **options):
    return start_etcd(folder, binary=ours_binary("etcd"), flags=flags, **options)


def get(member, key, parent="", times=1):
    metadata = [(b"traceparent", parent.encode())] if parent else []
    with closing(BlockingChannel(member.endpoint)) as channel:
        for _ in range(times):
            request = rpc.RangeRequest(key=key).SerializeToString()
            channel.unary(b"/etcdserverpb.KV/Range", request, PATIENCE_SECONDS, metadata)


def traced_keys(collector):
    return [attributes_of(span)["range_begin"] for span in collector.spans() if span.name == "range"]


@pytest.mark.parametrize(("rate", "least", "most"), [(0, 0, 0), (250_000, 10, 95)])
def test_the_caller_decides_and_else_the_rate(rate, least, most, tmp_path):
    with Collector() as collector:
        flags = [*collector.flags, f"--distributed-tracing-sampling-rate={rate}"]
        with start(tmp_path, *(flag.replace("--", "--experimental-") for flag in flags)) as member:
            get(member, b"sampled", traceparent(1), times=30)
            get(member, b"not sampled", traceparent(2, "00"), times=50)
            get(member, b"no trace", times=200)
            get(member, b"invalid trace", "é-01", times=200)
            get(member, b"\xff" + b"x" * 100_000, traceparent(3))

    keys = traced_keys(collector)
    assert (keys.count("sampled"), keys.count("not sampled")) == (30, 0)
    assert least <= keys.count("no trace") <= most and least <= keys.count("invalid trace") <= most
    assert keys[-1] == "\\xff" + "x" * 511


def test_traced_calls_keep_their_permissions_and_audit_lines(tmp_path):
    audit = tmp_path / "audit"
    with (
        Collector() as collector,
        start(tmp_path, *collector.flags, ALL, f"--audit-log={audit}", "--bcrypt-cost=4") as member,
    ):
        with closing(http.client.HTTPConnection(member.endpoint)) as gateway:
            gateway.request("POST", "/v3/lock/lock", '{"name": "YQ=="}', {"Grpc-Metadata-traceparent": traceparent(1)})
            assert gateway.getresponse().status == 200
        for words in ("user add root:secret", "auth enable", f"--user=root:secret snapshot save {tmp_path}/db"):
            limits = [f"--{kind}-timeout={PATIENCE_SECONDS}s" for kind in ("dial", "command")]
            command = [ours_binary("etcdctl"), f"--endpoints={member.endpoint}", *limits, *words.split()]
            subprocess.run(command, check=True, capture_output=True)
        with Client(member.endpoint, user="root:secret", timeout=PATIENCE_SECONDS) as client:
            client.put("key", "secret")
        with pytest.raises(EtcdError, match="user name is empty"):
            get(member, b"key", traceparent(2))

    *inner, lock = collector.spans(1)
    assert lock.name == "v3lockpb.Lock/Lock" and "txn" in [span.name for span in inner]
    assert {span.parent_span_id for span in inner} == {lock.span_id}
    [refused] = [span for span in collector.spans(2) if span.name == "etcdserverpb.KV/Range"]
    assert attributes_of(refused)["rpc.response.status_code"] == "INVALID_ARGUMENT"
    assert "Authenticate" in str(collector.batches) and "secret" not in str(collector.batches)
    lines = {line["method"]: line for line in map(json.loads, audit.read_text().splitlines())}
    assert (lines["KV/Txn"]["for"], lines["KV/Put"]["user"]) == ("Lock/Lock", "root")
    assert lines["Lock/Lock"]["api"] != lines["KV/Put"]["api"]
    assert "a span failed" not in member.log_path.read_text()


@pytest.mark.parametrize("hangs", [False, True], ids=["down", "hangs"])
def test_a_broken_collector_holds_up_neither_requests_nor_the_stop(hangs, tmp_path):
    # An export that was waited for would take longer than any wait of this test.
    variables = {
        "OTEL_EXPORTER_OTLP_TIMEOUT": "3600",
        "OTEL_BSP_MAX_QUEUE_SIZE": "64",
        "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": "8",
    }
    with socket.socket() as collector:
        collector.bind(("127.0.0.1", 0))
        if hangs:
            collector.listen()
        address = f"--distributed-tracing-address=127.0.0.1:{collector.getsockname()[1]}"
        with start(tmp_path, "--enable-distributed-tracing", address, ALL, environment=variables) as member:
            get(member, b"a", times=200)

    assert member.process.returncode == -signal.SIGTERM
    messages = [json.loads(line)["msg"] for line in member.log_path.read_text().splitlines()]
    assert 1 <= messages.count("distributed tracing error") <= 3
    assert "the trace collector does not answer; dropping the last spans" in messages


@pytest.mark.parametrize(
    ("setting", "text"),
    [
        ("distributed-tracing-sampling-rate: -1", "sampling rate must be positive"),
        ("experimental-distributed-tracing-sampling-rate: 1000001", "sampling rate must be less than 1000000"),
        ("", "needs the extra `tracing`"),
    ],
)
def test_a_start_that_cannot_trace_is_refused(setting, text, tmp_path):
    urls = [
        f"{kind}-urls: http://127.0.0.1:{free_port()}" for kind in ("listen-client", "advertise-client", "listen-peer")
    ]
    (tmp_path / "etcd.yml").write_text("\n".join(["enable-distributed-tracing: true", setting, *urls]))
    program = "import sys; sys.modules['opentelemetry'] = None; from etcdkit.cli.programs import etcd; etcd()"

    command = [sys.executable, "-c", program, "--config-file=etcd.yml"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    assert done.returncode == 1 and text in done.stderr and "Traceback" not in done.stderr
    assert not (tmp_path / "default.etcd" / "member").exists()


def test_nothing_of_it_is_imported_while_it_is_off(tmp_path):
    with start(tmp_path, environment={"PYTHONPROFILEIMPORTTIME": "1"}) as member:
        get(member, b"a", traceparent(1))

    imports = "".join(line for line in member.log_path.read_text().splitlines() if line.startswith("import time"))
    assert "etcdkit.embed.services" in imports
    assert "opentelemetry" not in imports and ".tracing" not in imports
