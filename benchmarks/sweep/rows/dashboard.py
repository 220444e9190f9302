"""The dashboard's API, which upstream does not have."""

import json
from base64 import b64decode
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Any, Final

from benchmarks.sweep.calls import Http
from benchmarks.sweep.row import NO_PEER, Action, Case, Cost, Lacking, Row, expect, repeated
from benchmarks.sweep.rows.gateway import GETS, decode_pairs, encode, encode_pair
from benchmarks.sweep.rows.reads import KEYS, some_stored
from benchmarks.sweep.servers import Server, filled, separate, writable
from benchmarks.sweep.shapes import STORED, Pair
from etcdkit.pb import rpc_pb2 as pb

HEADERS: Final = {"X-Etcd-Dashboard": "1"}
IMPORT_KEYS_MAX: Final = 100


def ask(http: Http, name: str, /, **fields: object) -> Any:
    return http.post(f"/dashboard/api/{name}", fields, HEADERS)


def _read_lines(server: Server, name: str, **fields: object) -> Iterator[Any]:
    with closing(Http(server.address)) as http:
        http.send("POST", f"/dashboard/api/{name}", json.dumps(fields).encode(), HEADERS)
        with http.receive() as response:
            yield from map(json.loads, response)


def find(server: Server, case: Case, name: str) -> Action:
    """List one folder in pages, or search all keys for its name."""
    http, folder = server.http(case), case.stored[0][0].rpartition(b"/")[0] + b"/"
    fields = {"prefix": encode(folder)} if name == "folder" else {"prefix": encode(STORED), "text": encode(folder)}
    expected = sorted(key for key, _ in case.stored if key.startswith(folder))

    def action() -> None:
        pages = [ask(http, name, **fields)]
        while pages[-1]["next"]:
            pages.append(ask(http, name, **fields, start=pages[-1]["next"]))
        expect("keys", [b64decode(entry["key"]) for page in pages for entry in page["entries"]], expected)

    return action


def get(server: Server, case: Case) -> Action:
    http, pairs = server.http(case), some_stored(case, GETS)
    return lambda: expect("values", decode_pairs(ask(http, "key", key=encode(key))["pair"] for key, _ in pairs), pairs)


def count(server: Server, case: Case) -> Action:
    http = server.http(case)
    return repeated(20, lambda: expect("count", ask(http, "count", prefix=encode(STORED))["count"], case.size))


def export(server: Server, case: Case) -> Action:
    def action() -> None:
        lines = _read_lines(server, "export", prefix=encode(STORED))
        expect("keys", decode_pairs(one for one in lines if "key" in one), sorted(case.stored))

    return action


def usage(server: Server, case: Case) -> Action:
    def action() -> None:
        *_, last = _read_lines(server, "usage", prefix=encode(STORED))
        expect("number of keys", last["total"]["keys"], case.size)

    return action


def watch(server: Server, case: Case) -> Action:
    def action() -> None:
        found: list[Pair] = []
        for line in _read_lines(server, "watch", prefix=encode(STORED), revision=1):
            found += decode_pairs(line["changes"])
            if len(found) >= case.size:
                break
        expect("changes", found, case.stored)

    return action


def members(server: Server, case: Case, name: str) -> Action:
    http = server.http(case)
    return repeated(5, lambda: expect("number of members", len(ask(http, name)["members"]), 1))


def history(server: Server, case: Case) -> Action:
    http, grpc, key = server.http(case), server.grpc(case), encode(case.prefix)
    values = [value for _, value in case.fresh]
    grpc.call_all("KV/Put", [pb.PutRequest(key=case.prefix, value=value) for value in values])

    def action() -> None:
        pages = [ask(http, "history", key=key)]
        while pages[-1]["next"]:
            pages.append(ask(http, "history", key=key, revision=pages[-1]["next"]))
        found = [b64decode(version["value"]) for page in pages for version in page["versions"]]
        expect("values", sorted(found), sorted(values))

    return action


def leases(server: Server, case: Case) -> Action:
    http = server.http(case)
    expected = case.lab.remember(("leases", case.size), lambda: sorted(server.grpc(case).grant(case.size)))

    def action() -> None:
        pages = [ask(http, "leases")]
        if "next" not in pages[0]:
            raise Lacking
        while pages[-1]["next"]:
            pages.append(ask(http, "leases", **pages[-1]["next"]))
        expect("leases", [int(lease["id"], 16) for page in pages for lease in page["leases"]], expected)

    return action


def save(server: Server, case: Case) -> Action:
    http, pairs = server.http(case), list(map(encode_pair, case.fresh))
    return lambda: expect("outcomes", {ask(http, "save", **pair)["is_saved"] for pair in pairs}, {True})


def import_and_delete(server: Server, case: Case) -> Action:
    http, pairs = server.http(case), list(map(encode_pair, case.fresh))

    def action() -> None:
        for at in range(0, case.size, IMPORT_KEYS_MAX):
            ask(http, "import", pairs=pairs[at : at + IMPORT_KEYS_MAX])
        expect("deletions", ask(http, "delete", prefix=encode(case.prefix))["deleted"], case.size)

    return action


ROWS: Final = (
    Row("dashboard-folder", KEYS, "keys", filled, partial(find, name="folder"), peers=NO_PEER),
    Row("dashboard-search", KEYS, "keys", filled, partial(find, name="search"), peers=NO_PEER),
    Row("dashboard-key", KEYS, "keys", filled, get, peers=NO_PEER),
    Row("dashboard-count", KEYS, "keys", filled, count, peers=NO_PEER),
    Row("dashboard-export", KEYS, "keys", filled, export, peers=NO_PEER),
    Row("dashboard-usage", KEYS, "keys", filled, usage, peers=NO_PEER),
    Row("dashboard-watch", KEYS, "events", filled, watch, peers=NO_PEER),
    Row("dashboard-overview", KEYS, "keys", filled, partial(members, name="overview"), peers=NO_PEER),
    Row("dashboard-top", KEYS, "keys", filled, partial(members, name="top"), peers=NO_PEER),
    Row("dashboard-leases", 200, "leases", separate, leases, peers=NO_PEER),
    Row("dashboard-history", 50, "versions", writable, history, peers=NO_PEER),
    Row("dashboard-save", 30, "keys", writable, save, Cost.WRITES, NO_PEER),
    Row("dashboard-import-delete", 500, "keys", writable, import_and_delete, Cost.WRITES, NO_PEER),
)
