"""Both Python clients, beside the other libraries. All talk to the same member of ours."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from benchmarks.sweep.calls import pairs_of
from benchmarks.sweep.libraries import Library, new_library
from benchmarks.sweep.row import NO_PEER, Action, Case, Row, expect, repeated
from benchmarks.sweep.rows.reads import GETS, KEYS, some_stored
from benchmarks.sweep.servers import Server, filled, of_ours, writable
from benchmarks.sweep.shapes import STORED

PEERS: Final = ("aetcd", "etcd3", "etcd-client-py")
LISTS: Final = 3


def library(case: Case, ours: str, member: Callable[[Case], Server]) -> Library:
    server = member(of_ours(case))
    found = case.lab.share((ours, case.side, server.address), lambda: new_library(case, ours, server))
    case.lab.has_written = False  # a member's commit costs a client nothing
    return found


def get(client: Library, case: Case) -> Action:
    pairs = some_stored(case, GETS)
    keys, expected = [key for key, _ in pairs], sum(len(value) for _, value in pairs)
    return lambda: expect("bytes", client.run("get", keys), expected)


def read(client: Library, case: Case, load: str) -> Action:
    arguments = (STORED, case.size) if load == "watch" else (STORED,)
    expected = sum(len(value) for _, value in case.stored)
    return repeated(LISTS, lambda: expect("bytes", client.run(load, *arguments), expected))


def write(client: Library, case: Case, load: str) -> Action:
    grpc, pairs = client.server.grpc(case), case.fresh

    def action() -> None:
        client.run(load, pairs)
        expect("keys", pairs_of(grpc.range(case.prefix).kvs), sorted(pairs))

    return action


def recipe(client: Library, case: Case, load: str) -> Action:
    return lambda: expect("count", client.run(load, case.prefix, case.size), case.size)


def _rows(name: str, ours: str) -> Iterator[Row[Any]]:
    reader, writer = (partial(library, ours=ours, member=member) for member in (filled, writable))
    yield Row(f"{name}-get", KEYS, "keys", reader, get, peers=PEERS)
    for load, peers in (("read_all", PEERS), ("scan", PEERS), ("watch", PEERS), ("mirror", NO_PEER)):
        yield Row(f"{name}-{load}".replace("_", "-"), KEYS, "keys", reader, partial(read, load=load), peers=peers)
    for load, size in (("put", 20), ("txn", 20), *([("put_concurrent", 100)] if name == "async" else [])):
        yield Row(f"{name}-{load}".replace("_", "-"), size, "writes", writer, partial(write, load=load), peers=PEERS)
    for load, size, unit, peers in (
        ("leases", 10, "leases", PEERS),
        ("lock", 5, "locks", PEERS),
        ("semaphore", 5, "slots", NO_PEER),
        ("leader", 5, "terms", NO_PEER),
        ("update", 20, "updates", NO_PEER),
        ("queue", 20, "jobs", NO_PEER),
        ("queue_ids", 20, "jobs", NO_PEER),
        ("schedules", 5, "schedules", NO_PEER),
        ("settings", 20, "changes", NO_PEER),
    ):
        yield Row(f"{name}-{load}".replace("_", "-"), size, unit, writer, partial(recipe, load=load), peers=peers)


ROWS: Final = (*_rows("client", "ours_sync"), *_rows("async", "ours_async"))
