"""Both Python clients, beside the other libraries. All talk to the same member of ours."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from benchmarks.sweep.calls import pairs_of
from benchmarks.sweep.libraries import Library, new_library
from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import NO_PEER, OURS, Action, Case, Cost, Row, expect, repeated
from benchmarks.sweep.rows.reads import GETS, KEYS, some_stored
from benchmarks.sweep.servers import Server, filled, of_ours, writable
from benchmarks.sweep.shapes import STORED

PEERS: Final = ("aetcd", "etcd3", "etcd-client-py")
MODULES: Final = {OURS: "etcdkit", "aetcd": "aetcd", "etcd-client-py": "etcd_client"}
LISTS: Final = 3
FIXTURE_TEST: Final = """
import pytest

@pytest.mark.parametrize("number", range({count}))
def test_it(etcd, number):
    assert etcd.put_new("key", "value")
"""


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


def import_client(programs: Programs, case: Case) -> Action:
    code = f"from {MODULES[case.side]} import Client; print(Client.__name__)"
    return lambda: expect("output", programs.run("python", "-c", code), b"Client\n")


def fixture(programs: Programs, case: Case) -> Action:
    """The CPU time includes that of the member which the fixture starts."""
    folder = case.lab.new_folder()
    (folder / "test_it.py").write_text(FIXTURE_TEST.format(count=case.size))
    command = ("python", "-m", "pytest", "-q", f"--rootdir={folder}", f"--basetemp={folder / 'temp'}", folder)
    return lambda: expect("presence of the total", b"%d passed" % case.size in programs.run(*command), True)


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
        ("queue", 10, "jobs", NO_PEER),
        ("queue_ids", 10, "jobs", NO_PEER),
        ("queue_work", 10, "jobs", NO_PEER),
        ("queue_steer", 2, "rounds", NO_PEER),
        ("holders", 20, "reads", NO_PEER),
        ("schedules", 5, "schedules", NO_PEER),
        ("settings", 20, "changes", NO_PEER),
    ):
        yield Row(f"{name}-{load}".replace("_", "-"), size, unit, writer, partial(recipe, load=load), peers=peers)


ROWS: Final = (
    *_rows("client", "ours_sync"),
    *_rows("async", "ours_async"),
    Row("client-fixture", 15, "tests", Programs, fixture, Cost.COMMAND, NO_PEER),
    Row("start-client-import", 1, "", Programs, import_client, Cost.START, ("aetcd", "etcd-client-py")),
)
