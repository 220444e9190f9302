"""The v2 API."""

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any, Final
from urllib.parse import urlencode

from benchmarks.access import Access
from benchmarks.sweep.calls import Http
from benchmarks.sweep.row import NO_PEER, UPSTREAM_V2, Action, Case, Cost, Row, expect, repeated
from benchmarks.sweep.rows.monitoring import read_snapshot
from benchmarks.sweep.rows.reads import GETS, LISTS, some_stored
from benchmarks.sweep.servers import Server, new_member
from benchmarks.sweep.shapes import STORED, Pair

KEYS: Final = 200
WAKES: Final = 5
LARGE_SETS: Final = 100
CONNECTIONS: Final = 50
WITH_V2: Final = Access(flags=("--enable-v2",))
FORM: Final = {"Content-Type": "application/x-www-form-urlencoded"}


def filled(case: Case) -> Server:
    return case.lab.share(("v2 filled", case.side, case.size), lambda: _new_filled(case))


def writable(case: Case) -> Server:
    return case.lab.share(("v2 writable", case.side, case.is_large), lambda: new_member(case, WITH_V2))


@contextmanager
def _new_filled(case: Case) -> Iterator[Server]:
    with new_member(case, WITH_V2) as server:
        with closing(Http(server.address)) as http:
            for key, value in case.stored:
                _ask(http, "PUT", key, value=value)
        yield server


def _ask(http: Http, method: str, key: bytes, **fields: object) -> Any:
    """Return the node of the answer."""
    path, form = f"/v2/keys{key.decode()}", urlencode(fields)
    if method in ("PUT", "POST"):
        return json.loads(http.ask(method, path, form.encode(), FORM))["node"]
    return json.loads(http.ask(method, f"{path}?{form}"))["node"]


def _pairs_below(node: Any) -> list[Pair]:
    if node.get("dir"):
        return [pair for child in node["nodes"] for pair in _pairs_below(child)]
    return [(node["key"].encode(), node["value"].encode())]


def get(server: Server, case: Case, quorum: str = "false") -> Action:
    http, pairs = server.http(case), some_stored(case, GETS)

    def action() -> None:
        for key, value in pairs:
            expect("value", _pairs_below(_ask(http, "GET", key, quorum=quorum)), [(key, value)])

    return action


def whole(server: Server, case: Case, is_sorted: str = "false") -> Action:
    http, expected = server.http(case), sorted(case.stored)

    def action() -> None:
        found = _pairs_below(_ask(http, "GET", STORED, recursive="true", sorted=is_sorted))
        expect("keys", found if is_sorted == "true" else sorted(found), expected)

    return repeated(LISTS, action)


def set_keys(server: Server, case: Case, **fields: object) -> Action:
    http, pairs = server.http(case), case.fresh

    def action() -> None:
        for key, value in pairs:
            expect("node", _pairs_below(_ask(http, "PUT", key, value=value, **fields)), [(key, value)])

    return action


def set_large(server: Server, case: Case) -> Action:
    http, value = server.http(case), case.shape.value(case.size)
    keys = [key for key, _ in case.shape.pairs(LARGE_SETS, case.prefix)]

    def action() -> None:
        for key in keys:
            expect("node", _pairs_below(_ask(http, "PUT", key, value=value)), [(key, value)])

    return action


def snapshot(server: Server, case: Case) -> Action:
    """Upstream's snapshot has no v2 keys."""
    grpc, key = server.grpc(case), case.stored[-1][0]
    return lambda: expect("presence of the last key", key in read_snapshot(grpc), True)


def at_once(server: Server, case: Case, method: str) -> Action:
    """Send one request on each of many connections, and then read the answers."""
    connections = [server.http(case) for _ in range(CONNECTIONS)]
    pairs = case.fresh if method == "PUT" else some_stored(case, GETS)

    def action() -> None:
        for at in range(0, len(pairs), CONNECTIONS):
            sent = list(zip(connections, pairs[at:], strict=False))
            for http, (key, value) in sent:
                form = urlencode({"value": value}).encode() if method == "PUT" else None
                http.send(method, f"/v2/keys{key.decode()}", form, FORM)
            for http, pair in sent:
                expect("node", _pairs_below(json.loads(http.receive().read())["node"]), [pair])

    return action


def swap(server: Server, case: Case) -> Action:
    http, key = server.http(case), case.prefix + b"key"

    def action() -> None:
        node = _ask(http, "PUT", key, value="first")
        for _, value in case.fresh:
            node = _ask(http, "PUT", key, value=value, prevIndex=node["modifiedIndex"])
            expect("node", _pairs_below(node), [(key, value)])

    return action


def queue(server: Server, case: Case) -> Action:
    http, values = server.http(case), [value for _, value in case.fresh]

    def action() -> None:
        keys = [_ask(http, "POST", case.prefix, value=value)["key"] for value in values]
        expect("order", keys, sorted(set(keys)))
        expect("deleted keys", [_ask(http, "DELETE", key.encode())["key"] for key in keys], keys)

    return action


def wait(server: Server, case: Case) -> Action:
    http, waiting, key = server.http(case), [server.http(case) for _ in range(case.size)], case.prefix + b"key"

    def action() -> None:
        for _, value in case.shape.pairs(WAKES):
            for one in waiting:
                one.send("GET", f"/v2/keys{key.decode()}?wait=true")
            # The headers come when the watch has begun.
            responses = [one.receive() for one in waiting]
            _ask(http, "PUT", key, value=value)
            for response in responses:
                expect("event", _pairs_below(json.loads(response.read())["node"]), [(key, value)])

    return action


ROWS: Final = (
    Row("v2-get", KEYS, "keys", filled, get, peers=UPSTREAM_V2),
    Row("v2-get-quorum", KEYS, "keys", filled, partial(get, quorum="true"), peers=UPSTREAM_V2),
    Row("v2-get-concurrent", KEYS, "keys", filled, partial(at_once, method="GET"), peers=UPSTREAM_V2),
    Row("v2-list", KEYS, "keys", filled, whole, peers=UPSTREAM_V2),
    Row("v2-list-sorted", KEYS, "keys", filled, partial(whole, is_sorted="true"), peers=UPSTREAM_V2, is_sort=True),
    Row("v2-snapshot", KEYS, "keys", filled, snapshot, peers=NO_PEER),
    Row("v2-set", 50, "keys", writable, set_keys, Cost.WRITES, UPSTREAM_V2),
    Row("v2-set-large", 1_000, "bytes", writable, set_large, Cost.WRITES, UPSTREAM_V2),
    Row("v2-set-concurrent", 100, "keys", writable, partial(at_once, method="PUT"), Cost.WRITES, UPSTREAM_V2),
    Row("v2-set-ttl", 30, "keys", writable, partial(set_keys, ttl=3600), Cost.WRITES, UPSTREAM_V2),
    Row("v2-swap", 30, "swaps", writable, swap, Cost.WRITES, UPSTREAM_V2),
    Row("v2-queue", 20, "keys", writable, queue, Cost.WRITES, UPSTREAM_V2),
    Row("v2-wait", 10, "clients", writable, wait, peers=UPSTREAM_V2),
)
