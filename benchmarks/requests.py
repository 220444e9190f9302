"""Scenarios for unary requests: requests per second.

h2load posts one prepared message; if each request needs another key, our own client sends them. Each measurement uses a
new member, without data except the keys that the requests read, and begins with a warm-up of a tenth as many calls.
Afterwards the member's revision (or the number of received bytes) shows whether all requests were really executed.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from benchmarks import messages
from benchmarks.clients.protocol import LoadJob, ready_client
from benchmarks.h2load import H2loadRun, run_h2load
from benchmarks.member import Contender, running_member
from benchmarks.scenario import (
    CHECK_SECONDS_MAX,
    Row,
    Sample,
    Server,
    Workbench,
    asking,
    check_equal,
    revision_of,
)

# The revision of an empty store.
REVISION_FIRST: Final = 1

# Makes so many requests over so many connections.
Load = Callable[[int, int], H2loadRun]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """Connections, concurrent calls on each of them, and calls in all: enough for two to five seconds."""

    connections: int
    streams: int
    requests: int

    def __str__(self) -> str:
        return f"{self.connections}x{self.streams}"


@dataclass(frozen=True, slots=True, kw_only=True)
class H2loadWrites:
    """Writes the same message again and again; each write makes a new revision."""

    row: Row
    shape: Shape
    path: bytes
    message: bytes
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (self.row,)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_member(contender) as member:
            return self.measure_on(bench, member)

    def measure_on(self, bench: Workbench, server: Server) -> dict[str, Sample]:
        """Measure this server, which has no other writers."""
        requests = bench.count(self.shape.requests)
        warm_up = bench.warm_up(requests)
        before = revision_of(server)
        # The key must exist, because the transactions compare it.
        with asking(server) as channel:
            channel.unary(messages.PUT_PATH, messages.put(), CHECK_SECONDS_MAX)
        load = grpc_load(bench, server, self.shape, self.path, self.message)
        _, sample = measured_run(server, load, connections=self.shape.connections, requests=requests, warm_up=warm_up)
        check_equal("revisions", expected=before + 1 + warm_up + requests, found=revision_of(server))
        return {self.row.name: sample}


class WritesOnH2(H2loadWrites):
    """The same, with our member as it runs without the binding to libnghttp2."""

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with (
            bench.fresh_folder() as folder,
            running_member(contender, folder, launcher=["env", "ETCDKIT_HTTP2=h2"]) as member,
        ):
            return self.measure_on(bench, member)


@dataclass(frozen=True, slots=True, kw_only=True)
class H2loadReads:
    """Reads a range from a store with `keys` keys."""

    row: Row
    shape: Shape
    keys: int
    message: bytes
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (self.row,)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_member(contender) as member:
            return self.measure_on(bench, member)

    def measure_on(self, bench: Workbench, server: Server) -> dict[str, Sample]:
        """Measure this server, which has no other keys."""
        requests = bench.count(self.shape.requests)
        answer_bytes = self._fill(server)
        warm_up = bench.warm_up(requests)
        load = grpc_load(bench, server, self.shape, messages.RANGE_PATH, self.message)
        run, sample = measured_run(server, load, connections=self.shape.connections, requests=requests, warm_up=warm_up)
        check_equal("bytes received", expected=answer_bytes * requests, found=run.data_bytes)
        return {self.row.name: sample}

    def _fill(self, server: Server) -> int:
        """Write the keys; return the size of a response, which is the same for all of them."""
        with asking(server) as channel:
            if self.keys == 1:
                channel.unary(messages.PUT_PATH, messages.put(), CHECK_SECONDS_MAX)
            else:
                for first in range(0, self.keys, 100):
                    channel.unary(messages.TXN_PATH, messages.put_many(first, 100), CHECK_SECONDS_MAX)
            answer = channel.unary(messages.RANGE_PATH, self.message, CHECK_SECONDS_MAX)
        check_equal("keys", expected=self.keys, found=len(messages.key_values(answer)))
        return len(messages.framed(answer))


@dataclass(frozen=True, slots=True, kw_only=True)
class DistinctPuts:
    """Puts keys that never repeat, with our own client."""

    row: Row
    shape: Shape
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (self.row,)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_member(contender) as member:
            job = put_job(bench, self.shape, member.address)
            with ready_client("load", job) as client:
                cpu_before = member.cpu_seconds()
                outcome = client.run()
                cpu_seconds = member.cpu_seconds() - cpu_before
            check_equal("revisions", expected=REVISION_FIRST + job.warm_up + job.requests, found=revision_of(member))
        sample = Sample(
            value=job.requests / outcome.seconds,
            server_cpu_us=cpu_seconds / job.requests * 1e6,
            client_busy=outcome.client_cpu_seconds / outcome.seconds,
        )
        return {self.row.name: sample}


def put_job(bench: Workbench, shape: Shape, address: str) -> LoadJob:
    requests = bench.count(shape.requests)
    return LoadJob(
        address=address,
        path=messages.PUT_PATH.decode(),
        connections=shape.connections,
        streams=shape.streams,
        requests=requests,
        warm_up=bench.warm_up(requests),
    )


def grpc_load(bench: Workbench, server: Server, shape: Shape, path: bytes, message: bytes) -> Load:
    """Return a load of one message, `shape.streams` calls at once on each connection."""
    body = bench.body_file(message)

    def load(connections: int, requests: int) -> H2loadRun:
        return run_h2load(
            server.address,
            path,
            body,
            connections=bench.count(connections),
            streams=shape.streams,
            requests=requests,
            access=server.access,
        )

    return load


def measured_run(
    server: Server, load: Load, *, connections: int, requests: int, warm_up: int
) -> tuple[H2loadRun, Sample]:
    """Run the load twice, and measure the second run and the server's CPU time for it."""
    load(min(connections, warm_up), warm_up)
    cpu_before = server.cpu_seconds()
    run = load(connections, requests)
    cpu_seconds = server.cpu_seconds() - cpu_before
    sample = Sample(
        value=run.requests_per_second,
        server_cpu_us=cpu_seconds / requests * 1e6,
        client_busy=run.client_cpu_seconds / (requests / run.requests_per_second),
    )
    return run, sample
