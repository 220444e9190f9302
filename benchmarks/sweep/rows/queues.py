"""What an operator sees of a long queue: through etcdctl, the dashboard and both clients. Only etcdkit has queues."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import batched
from typing import Any, Final

from benchmarks.sweep.calls import WAIT_SECONDS_MAX
from benchmarks.sweep.libraries import Library
from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import NO_PEER, Action, Case, Cost, Row, expect, repeated
from benchmarks.sweep.rows.clients import library
from benchmarks.sweep.rows.dashboard import ask
from benchmarks.sweep.rows.gateway import encode
from benchmarks.sweep.rows.reads import LISTS
from benchmarks.sweep.servers import Server, new_member
from etcdkit import Client

JOBS: Final = 1_000
QUEUE: Final = "queue"


def with_jobs(case: Case) -> Server:
    """Return a member whose queue has a waiting job for each value of `case.stored`."""
    return case.lab.share(("jobs", case.size), lambda: _new_with_jobs(case))


@contextmanager
def _new_with_jobs(case: Case) -> Iterator[Server]:
    with new_member(case) as server:
        with Client(server.address, timeout=WAIT_SECONDS_MAX) as client:
            puts = (client.queue(QUEUE).put_operation(value) for _, value in case.stored)
            for some in batched(puts, case.shape.txn_puts, strict=False):
                client.txn().then(*some).commit()
        yield server


def show_queue(server: Server, case: Case) -> Action:
    """The requests of the dashboard's view: the names of all queues, the counts of one, and its first jobs."""
    http, name = server.http(case), encode(QUEUE.encode())

    def action() -> None:
        expect("queues", ask(http, "queues")["queues"], [name])
        expect("number of jobs", ask(http, "queue", queue=name)["waiting"], case.size)
        first = ask(http, "jobs", queue=name, state="waiting")["jobs"][0]
        expect("first job", first["preview"].encode(), case.stored[0][1])

    return repeated(LISTS, action)


def status(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", f"--endpoints={with_jobs(case).address}", "queue", "status", QUEUE, "--write-out=json")
    return lambda: expect("number of jobs", json.loads(programs.run(*command))["waiting"], case.size)


def list_jobs(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", f"--endpoints={with_jobs(case).address}", "queue", "ls", QUEUE)
    return lambda: expect("number of lines", len(programs.run(*command).splitlines()), case.size)


def count_jobs(client: Library, case: Case, load: str) -> Action:
    return lambda: expect("number of jobs", client.run(load, QUEUE), case.size)


def _client_rows(name: str, ours: str) -> Iterator[Row[Any]]:
    reader = partial(library, ours=ours, member=with_jobs)
    for load in ("queue_stats", "queue_jobs"):
        yield Row(
            f"{name}-{load}".replace("_", "-"), JOBS, "jobs", reader, partial(count_jobs, load=load), peers=NO_PEER
        )


ROWS: Final[Sequence[Row[Any]]] = (
    Row("dashboard-queue", JOBS, "jobs", with_jobs, show_queue, peers=NO_PEER),
    Row("etcdctl-queue-status", JOBS, "jobs", Programs, status, Cost.COMMAND, NO_PEER),
    Row("etcdctl-queue-ls", JOBS, "jobs", Programs, list_jobs, Cost.COMMAND, NO_PEER),
    *_client_rows("client", "ours_sync"),
    *_client_rows("async", "ours_async"),
)
