"""The JSON gateway."""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterable
from contextlib import closing
from functools import partial
from http.client import HTTPResponse
from typing import Any, Final

from benchmarks.sweep.calls import LEASE_SECONDS, Http
from benchmarks.sweep.row import Action, Case, Cost, Row, expect, repeated
from benchmarks.sweep.rows.reads import KEYS, some_stored
from benchmarks.sweep.rows.writes import large_pairs
from benchmarks.sweep.servers import Server, filled, writable
from benchmarks.sweep.shapes import STORED, Pair, prefix_end
from etcdkit.pb import rpc_pb2 as pb

GETS: Final = 100


def encode(data: bytes) -> str:
    return b64encode(data).decode()


def encode_pair(pair: Pair) -> dict[str, str]:
    return {"key": encode(pair[0]), "value": encode(pair[1])}


def decode_pairs(kvs: Iterable[Any]) -> list[Pair]:
    return [(b64decode(kv["key"]), b64decode(kv.get("value", ""))) for kv in kvs]


def _below(prefix: bytes) -> dict[str, Any]:
    return {"key": encode(prefix), "range_end": encode(prefix_end(prefix))}


def get(server: Server, case: Case) -> Action:
    http, pairs = server.http(case), some_stored(case, GETS)

    def action() -> None:
        for key, value in pairs:
            expect("value", decode_pairs(http.post("/v3/kv/range", {"key": encode(key)})["kvs"]), [(key, value)])

    return action


def whole(server: Server, case: Case, keys_only: bool = False) -> Action:
    http, request = server.http(case), {**_below(STORED), "keys_only": keys_only}
    expected = sorted((key, b"" if keys_only else value) for key, value in case.stored)
    return lambda: expect("keys", decode_pairs(http.post("/v3/kv/range", request)["kvs"]), expected)


def _open_watch(http: Http, prefix: bytes, start_revision: int = 0) -> HTTPResponse:
    request = {"create_request": {**_below(prefix), "start_revision": start_revision}}
    http.send("POST", "/v3/watch", json.dumps(request).encode())
    response = http.receive()
    expect("start of a watch", json.loads(response.readline())["result"].get("created"), True)
    return response


def _read_events(response: HTTPResponse, count: int) -> list[Pair]:
    found: list[Pair] = []
    while len(found) < count:
        found += decode_pairs(event["kv"] for event in json.loads(response.readline())["result"]["events"])
    return found


def catch_up(server: Server, case: Case) -> Action:
    def action() -> None:
        with closing(Http(server.address)) as http, _open_watch(http, STORED, start_revision=1) as response:
            expect("events", _read_events(response, case.size), case.stored)

    return action


def fan_out(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    responses = [case.stack.enter_context(_open_watch(server.http(case), case.prefix)) for _ in range(case.size)]

    def action() -> None:
        for key, value in case.shape.pairs(20, case.prefix):
            grpc.call("KV/Put", pb.PutRequest(key=key, value=value))
            for response in responses:
                expect("event", _read_events(response, 1), [(key, value)])

    return action


def puts(server: Server, case: Case, is_large: bool = False) -> Action:
    http, grpc = server.http(case), server.grpc(case)
    pairs = large_pairs(case) if is_large else case.fresh

    def action() -> None:
        for pair in pairs:
            http.post("/v3/kv/put", encode_pair(pair))
        grpc.expect_count(case.prefix, len(pairs))

    return action


def txn_puts(server: Server, case: Case) -> Action:
    http, grpc, step = server.http(case), server.grpc(case), case.shape.txn_puts
    operations = [{"request_put": encode_pair(pair)} for pair in case.fresh]

    def action() -> None:
        for at in range(0, case.size, step):
            http.post("/v3/kv/txn", {"success": operations[at : at + step]})
        grpc.expect_count(case.prefix, case.size)

    return action


def lease(server: Server, case: Case) -> Action:
    http = server.http(case)

    def action() -> None:
        named = {"ID": http.post("/v3/lease/grant", {"TTL": LEASE_SECONDS})["ID"]}
        expect("TTL", http.post("/v3/lease/keepalive", named)["result"]["TTL"], str(LEASE_SECONDS))
        http.post("/v3/lease/revoke", named)

    return repeated(case.size, action)


ROWS: Final = (
    Row("json-get", KEYS, "keys", filled, get),
    Row("json-range", KEYS, "keys", filled, whole),
    Row("json-range-keys-only", KEYS, "keys", filled, partial(whole, keys_only=True)),
    Row("json-watch-catch-up", KEYS, "events", filled, catch_up),
    Row("json-watch-fan-out", 5, "watchers", writable, fan_out, Cost.WRITES),
    Row("json-put", 30, "puts", writable, puts, Cost.WRITES),
    Row("json-put-large", 30_000, "bytes", writable, partial(puts, is_large=True), Cost.WRITES),
    Row("json-txn-puts", 500, "keys", writable, txn_puts, Cost.WRITES),
    Row("json-lease", 10, "leases", writable, lease, Cost.WRITES),
)
