"""Scenarios for the v2 API over HTTP/1.1: writes and reads of one key, and a write that wakes a thousand clients."""

from __future__ import annotations

import http.client
import json
from dataclasses import dataclass
from functools import partial
from typing import Final

from benchmarks.access import Access
from benchmarks.clients.protocol import WaitJob, ready_client
from benchmarks.h2load import run_h2load_http1
from benchmarks.member import ENABLE_V2, Contender, Member, running_member
from benchmarks.messages import VALUE_BYTES
from benchmarks.requests import measured_run
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, check_equal

KEY_PATH: Final = "/v2/keys/benchkey"
FORM: Final = b"value=" + b"v" * VALUE_BYTES
# In etcd the v2 API is off by default.
WITH_V2: Final = Access(flags=(ENABLE_V2,))


@dataclass(frozen=True, slots=True, kw_only=True)
class V2Calls:
    """The same request again and again, one at a time on each connection."""

    row: Row
    method: str
    connections: int
    requests: int
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (self.row,)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        requests = bench.count(self.requests)
        warm_up = bench.warm_up(requests)
        form = bench.folder / "form"
        form.write_bytes(FORM)
        body = form if self.method == "PUT" else None
        with bench.fresh_folder() as folder, running_member(contender, folder, WITH_V2) as member:
            index = put_key(member)
            load = partial(run_h2load_http1, member.address, KEY_PATH, self.method, body)
            _, sample = measured_run(member, load, connections=self.connections, requests=requests, warm_up=warm_up)
            written = warm_up + requests if self.method == "PUT" else 0
            check_equal("the index", expected=index + written + 1, found=put_key(member))
        return {self.row.name: sample}


@dataclass(frozen=True, slots=True, kw_only=True)
class V2Wakes:
    """Clients with one connection each wait for the next event: the time from each write until all have it."""

    row: Row
    waiting: int
    writes: int
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (self.row,)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        writes = bench.count(self.writes)
        with bench.fresh_folder() as folder, running_member(contender, folder, WITH_V2) as member:
            index = put_key(member)
            job = WaitJob(address=member.address, path=KEY_PATH, waiting=self.waiting, writes=writes)
            with ready_client("wait", job) as client:
                cpu_before = member.cpu_seconds()
                outcome = client.run()
                cpu_seconds = member.cpu_seconds() - cpu_before
            # The client makes the same number of writes before it is ready.
            check_equal("the index", expected=index + 2 * writes + 1, found=put_key(member))
        events = writes * self.waiting
        sample = Sample(
            value=events / outcome.seconds,
            server_cpu_us=cpu_seconds / events * 1e6,
            client_busy=outcome.client_cpu_seconds / outcome.seconds,
        )
        return {self.row.name: sample}


def put_key(member: Member) -> int:
    """Write the key; return the index of the write."""
    connection = http.client.HTTPConnection(member.address, timeout=CHECK_SECONDS_MAX)
    connection.request("PUT", KEY_PATH, FORM, {"Content-Type": "application/x-www-form-urlencoded"})
    answer = json.loads(connection.getresponse().read())
    connection.close()
    return int(answer["node"]["modifiedIndex"])
