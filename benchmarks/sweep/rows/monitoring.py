"""What probes and operators ask of a member, and what it costs when nobody asks."""

import gzip
import hashlib
import json
import time
from functools import partial
from typing import Final

from benchmarks.sweep.calls import WAIT_SECONDS_MAX, Grpc
from benchmarks.sweep.row import Action, Case, Row, expect, repeated
from benchmarks.sweep.rows.reads import KEYS
from benchmarks.sweep.servers import Server, filled
from etcdkit.pb import rpc_pb2 as pb

PROBES: Final = 100
SCRAPES: Final = 10
IDLE_SECONDS: Final = 0.5
DIGEST_BYTES: Final = 32


def health(server: Server, case: Case, reconnects: bool = False) -> Action:
    http = server.http(case)

    def action() -> None:
        for _ in range(PROBES):
            expect("health", json.loads(http.ask("GET", "/health"))["health"], "true")
            if reconnects:
                http.close()

    return action


def ready(server: Server, case: Case) -> Action:
    http = server.http(case)
    return repeated(PROBES, lambda: expect("readiness", http.ask("GET", "/readyz").strip(), b"ok"))


def metrics(server: Server, case: Case) -> Action:
    http = server.http(case)

    def action() -> None:
        for _ in range(SCRAPES):
            page = gzip.decompress(http.ask("GET", "/metrics", headers={"Accept-Encoding": "gzip"}))
            keys = page.partition(b"\netcd_debugging_mvcc_keys_total ")[2].partition(b"\n")[0]
            expect("number of keys", float(keys or 0), case.size)

    return action


def status(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)

    def action() -> None:
        for _ in range(PROBES):
            leader = pb.StatusResponse.FromString(grpc.call("Maintenance/Status", pb.StatusRequest())).leader
            listed = pb.MemberListResponse.FromString(grpc.call("Cluster/MemberList", pb.MemberListRequest()))
            expect("members", [member.ID for member in listed.members], [leader])

    return action


def hash_kv(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)

    def ask() -> int:
        return pb.HashKVResponse.FromString(grpc.call("Maintenance/HashKV", pb.HashKVRequest())).hash

    # The first side to get here sets the hash that all must have.
    expected = case.lab.remember(("hash", case.size), ask)
    return lambda: expect("hash", ask(), expected)


def read_snapshot(grpc: Grpc) -> bytes:
    stream = grpc.begin("Maintenance/Snapshot", pb.SnapshotRequest())
    messages = iter(partial(stream.read, WAIT_SECONDS_MAX), None)
    data = b"".join(pb.SnapshotResponse.FromString(message).blob for message in messages)
    expect("checksum", hashlib.sha256(data[:-DIGEST_BYTES]).digest(), data[-DIGEST_BYTES:])
    return data


def snapshot(server: Server, case: Case) -> Action:
    grpc, value = server.grpc(case), case.stored[-1][1]
    return lambda: expect("presence of the last value", value in read_snapshot(grpc), True)


def idle(server: Server, case: Case) -> Action:
    return lambda: time.sleep(IDLE_SECONDS)


ROWS: Final = (
    Row("http-health", KEYS, "keys", filled, health),
    Row("http-health-reconnect", KEYS, "keys", filled, partial(health, reconnects=True)),
    Row("http-readyz", KEYS, "keys", filled, ready),
    Row("http-metrics", KEYS, "keys", filled, metrics),
    Row("grpc-status", KEYS, "keys", filled, status),
    Row("grpc-hashkv", 5 * KEYS, "keys", filled, hash_kv),
    Row("grpc-snapshot", 5 * KEYS, "keys", filled, snapshot),
    Row("member-idle", KEYS, "keys", filled, idle),
)
