"""A member with the smallest budget, and clients that hang: over gRPC, the gateway and v2."""

import base64
import http.client
import json
import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.e2e.limits.large_lists import LIST, LIST_JSON, MIB, post
from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.transport import wire

pytestmark = pytest.mark.slow(order=4)

RANGE = b"/etcdserverpb.KV/Range"
STALLED = 'ended_streams_total{reason="stalled"}'


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    """Its keys have 20 MiB: more than the budget."""
    folder, flags = tmp_path_factory.mktemp("budget"), [f"--memory-budget-bytes={16 * MIB}", "--enable-v2"]
    with start_etcd(folder, binary=ours_binary("etcd"), flags=flags) as running:
        with patient_client([running.endpoint]) as client:
            for number in range(20):
                client.kv.put(b"k%d" % number, bytes(MIB))
        yield running


@pytest.fixture
def member(filled):
    yield filled
    wait_until(lambda: read_metric(filled, "used_bytes") == read_metric(filled, "waiting_calls") == 0, "empty accounts")


def connect(member):
    return closing(http.client.HTTPConnection(member.endpoint, timeout=PATIENCE_SECONDS))


def ask(member, method, path, body=None):
    with connect(member) as connection:
        connection.request(method, path, body, {"Content-Type": "application/x-www-form-urlencoded"})
        response = connection.getresponse()
        assert response.status < 300
        return response.read()


def read_metric(member, start):
    lines = ask(member, "GET", "/metrics").decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(f"etcdkit_memory_budget_{start}"))


def hang(member, request):
    sock = socket.create_connection(("127.0.0.1", member.port))
    sock.sendall(request)
    return sock


GRPC_START = wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0) + wire.headers(1, wire.request_fields(RANGE))
LISTS = {"grpc": GRPC_START + wire.data(1, wire.message(LIST)), "gateway": post(b"/v3/kv/range", LIST_JSON)}


@pytest.mark.parametrize("api", LISTS)
def test_clients_that_hang_hold_one_list_and_others_are_served(member, api):
    ended = read_metric(member, STALLED)
    with ExitStack() as stack, patient_client([member.endpoint]) as client:
        for _ in range(30):
            stack.enter_context(hang(member, LISTS[api]))
        wait_until(lambda: read_metric(member, 'waiting_calls{kind="lists"}') > 20, "waiting lists")

        client.kv.put(b"bystander", bytes(100_000))
        assert len(client.kv.get(b"bystander").kvs[0].value) == 100_000
        assert 0 < read_metric(member, 'largest_client_bytes{client="127.0.0.1"}') < 30 * MIB
        wait_until(lambda: read_metric(member, STALLED) > ended, "the end of a stalled list")


def test_the_kernel_takes_little_of_a_gateway_response(member):
    """While a slow client drains megabytes from the kernel, the member would see no progress."""
    with hang(member, LISTS["gateway"]) as sock:
        ports = f":{member.port:04X} 0100007F:{sock.getsockname()[1]:04X} "

        def count_unsent():
            return int(re.search(ports + r"\w+ (\w+):", Path("/proc/net/tcp").read_text())[1], 16)

        wait_until(count_unsent, "the response")
        for _ in range(30):  # turns in which the member could write more
            ask(member, "GET", "/version")
        assert count_unsent() < MIB // 2


def test_a_backup_that_waits_for_paused_ones_is_logged(member):
    with ExitStack() as stack:
        for _ in range(3):
            stack.enter_context(hang(member, post(b"/v3/maintenance/snapshot", b"{}")))

        wait_until(lambda: "a snapshot download waits" in member.log_path.read_text(), "the warning")


def test_lists_and_uploads_above_the_budget_all_succeed(member):
    put = json.dumps({"key": "YQ==", "value": base64.b64encode(bytes(MIB)).decode()})

    def work(number):
        ask(member, "POST", "/v3/kv/put", put)
        with BlockingChannel(member.endpoint) as channel:
            return len(channel.unary(RANGE, LIST, PATIENCE_SECONDS))

    with ThreadPoolExecutor(6) as threads:
        assert min(threads.map(work, range(6))) > 20 * MIB


def test_writes_that_conflict_on_one_key_share_its_value(member):
    conflict = pb.TxnRequest(
        compare=[{"key": b"k0", "target": "MOD", "mod_revision": 1}],
        success=[{"request_put": {"key": b"k0"}}],
        failure=[{"request_range": {"key": b"k0"}}],
    )
    requests = wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0)
    for stream_id in range(1, 200, 2):
        requests += wire.headers(stream_id, wire.request_fields(b"/etcdserverpb.KV/Txn"))
        requests += wire.data(stream_id, wire.message(conflict.SerializeToString()))
    ended = read_metric(member, "ended_streams_total")

    with patient_client([member.endpoint]) as client:
        client.maintenance.defragment()  # no value stays in a write buffer
        last_index = client.maintenance.status().raftAppliedIndex + 100
        with hang(member, requests):
            wait_until(lambda: client.maintenance.status().raftAppliedIndex >= last_index, "all responses")

            assert MIB < read_metric(member, 'used_bytes{kind="responses"}') < 2 * MIB
            assert read_metric(member, "ended_streams_total") == ended


def test_an_http_upload_that_hangs_is_ended_for_one_that_waits(member):
    ended = read_metric(member, STALLED)
    begun = post(b"/v3/kv/put", b"{", 3 * MIB)
    with hang(member, begun), hang(member, begun):
        wait_until(lambda: read_metric(member, 'used_bytes{kind="uploads"}') == 18 * MIB, "the grants")

        ask(member, "PUT", "/v2/keys/waits", "value=" + "x" * MIB)

        assert read_metric(member, STALLED) == ended + 1


def test_unread_v2_responses_are_counted(member):
    for number in range(10):
        ask(member, "PUT", f"/v2/keys/large/{number}", "value=" + "x" * MIB)

    with hang(member, b"GET /v2/keys/large HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"):
        wait_until(lambda: read_metric(member, "used_bytes") > MIB, "the charge")


def test_a_paused_backup_outlasts_stalled_watches_and_reads(member):
    create = b'{"create_request":{"key":"aw==","range_end":"bA==","start_revision":%d}}'
    watches = [post(b"/v3/watch", create % revision) for revision in range(2, 18)]  # equal ones would share their text
    ended = read_metric(member, STALLED)
    with connect(member) as backup, ExitStack() as stack:
        backup.request("POST", "/v3/maintenance/snapshot", "{}")
        response = backup.getresponse()
        stack.enter_context(hang(member, LISTS["grpc"]))
        wait_until(lambda: read_metric(member, 'used_bytes{kind="lists"}') > 19 * MIB, "a list in the reserve")
        for watch in watches[1:]:
            stack.enter_context(hang(member, watch))
        wait_until(lambda: read_metric(member, 'used_bytes{kind="streams"}') > MIB, "full streams")
        stack.enter_context(hang(member, watches[0]))
        wait_until(lambda: read_metric(member, STALLED) > ended, "the end of a stalled watch")
        for number in range(9):
            get = pb.RangeRequest(key=b"k%d" % number).SerializeToString()
            stack.enter_context(hang(member, GRPC_START + wire.data(1, wire.message(get))))
        waiting = 'waiting_calls{kind="responses"}'
        wait_until(lambda: read_metric(member, waiting) >= 3, "waiting reads")
        wait_until(lambda: read_metric(member, waiting) < 3, "the end of stalled reads")

        assert "result" in json.loads(response.read().splitlines()[-1])


@pytest.mark.needs("curl")
def test_curl_fails_if_a_download_is_aborted(member):
    """The call's deadline passes while curl's output is not read."""
    url = f"http://{member.endpoint}/v3/maintenance/snapshot"
    command = ["curl", "--fail", "--silent", "--noproxy", "*", "-H", "Grpc-Timeout: 5S", "-d", "{}", url]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as curl:
        with pytest.raises(subprocess.TimeoutExpired):
            curl.wait(7)
        output, _ = curl.communicate(timeout=PATIENCE_SECONDS)

    assert output.startswith(b'{"result"') and curl.returncode != 0
