"""What the everyday load writes to a member's disk. README.md has the method.

Counts hardly depend on the machine's speed, so all clusters run at the same time, and serve all rounds.
"""

import random
import re
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Final

from benchmarks.cluster import NAMES, running_cluster, status_of, wait_for_leader, wait_for_revision
from benchmarks.everyday import COMMIT_WAIT_SECONDS, WARM_UP_UPDATES, build_client, lead_in, updating
from benchmarks.full_size.objects import CALL_SECONDS_MAX, PUTS_PER_TXN, send_transactions
from benchmarks.member import Contender, Member, Program
from benchmarks.member_urls import read_page
from benchmarks.process import BenchError
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, asking, revision_of
from benchmarks.secured import with_client_certificates
from benchmarks.values import draw_value
from benchmarks.volumes import Written, counted_volume, read_written, write_back
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2

RATES: Final = (0, 5, 60)
UNITS: Final = {"bytes": "kB/s", "writes": "writes/s", "flushes": "flushes/s"}
SIDES: Final = (Contender.OURS, Contender.ETCD, Contender.ETCD_1S)
WINDOW_SECONDS: Final = 20
# A client that falls behind makes the window longer, and so adds commits.
LATE_SECONDS_MAX: Final = 1.0
WINDOW_ATTEMPTS: Final = 3
# The default of Kubernetes' API server.
COMPACTION_PERIOD_SECONDS: Final = 300
# With a third of them written twice, the file has about 500 MB.
AGED_OBJECTS: Final = 125_000
# As in clients/everyday.go.
VALUE_BYTES: Final = range(500, 3500)
POLL_SECONDS: Final = 0.2


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskWrites:
    """Three members with mutual TLS, each on its own volume. A figure is their mean."""

    is_aged: bool
    rounds_max: int = 3

    @property
    def name(self) -> str:
        return "disk-aged" if self.is_aged else "disk-small"

    @property
    def rows(self) -> tuple[Row, ...]:
        return tuple(row for rate in RATES for row in self.rows_at(rate))

    def rows_at(self, rate: int) -> list[Row]:
        title = f"disk: {'aged' if self.is_aged else 'small'} store, {rate} updates/s"
        return [
            Row(name=f"{self.name}-{rate}-{what}", title=title, unit=unit, target=None, lower_is_better=True)
            for what, unit in UNITS.items()
        ]

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        (side,) = self.measure_rounds(bench, [contender], 1)
        return {name: Sample(value=value) for name, (value,) in side.items()}

    def measure_rounds(
        self, bench: Workbench, programs: Sequence[Program], rounds: int
    ) -> list[dict[str, list[float]]]:
        """Return, for each program and row, the values of all rounds."""
        results: list[dict[str, list[float]]] = [{row.name: [] for row in self.rows} for _ in programs]
        # The clusters stop first: after Ctrl-C that ends the loads, for which the pool waits.
        with ThreadPoolExecutor(len(programs)) as pool, ExitStack() as running:
            sides = [CountedCluster(bench, program, running, is_aged=self.is_aged) for program in programs]
            for rate in RATES * rounds:
                rates = list(pool.map(partial(CountedCluster.count_updates, rate=rate), sides))
                if self.is_aged:
                    compactions = pool.map(partial(CountedCluster.count_compaction, rate=rate), sides)
                    rates = list(map(add_compaction, rates, compactions, strict=True))
                print(f"    {rate} updates/s: {' / '.join(f'{one.kilobytes:,.1f}' for one in rates)} kB/s", flush=True)
                for values, written in zip(results, rates, strict=True):
                    for row, value in zip(self.rows_at(rate), written, strict=True):
                        values[row.name].append(value)
        return results


def add_compaction(per_second: Written, compaction: Written) -> Written:
    return Written(
        *(rate + once / COMPACTION_PERIOD_SECONDS for rate, once in zip(per_second, compaction, strict=True))
    )


class CountedCluster:
    """A cluster, its volumes and its client. They end with `running`."""

    def __init__(self, bench: Workbench, program: Program, running: ExitStack, *, is_aged: bool) -> None:
        self._bench = bench
        self._random = random.Random(0)  # every cluster gets the same writes
        self._objects = range(bench.count(AGED_OBJECTS))
        folder = running.enter_context(bench.fresh_folder())
        self._volumes = [running.enter_context(counted_volume(folder / f"volume-{name}")) for name in NAMES[:3]]
        starting = running_cluster(program, folder, with_client_certificates(folder), volumes=self._volumes)
        self._members = running.enter_context(starting).members
        self._update = running.enter_context(updating(build_client(bench), self._members, folder / "client.log"))
        self._update(bench.count(WARM_UP_UPDATES), 0)
        if is_aged:
            self._age()

    def count_updates(self, rate: int) -> Written:
        """Return what a member writes in a second."""
        seconds = self._bench.seconds(WINDOW_SECONDS)
        if not rate:
            self._settle()
            return self._count(partial(time.sleep, seconds), seconds)
        for _ in range(WINDOW_ATTEMPTS):
            lead_in(self._bench, self._update, rate)
            began = time.monotonic()
            written = self._count(partial(self._update, round(rate * seconds), seconds), seconds)
            if self._bench.quick or time.monotonic() - began < seconds + LATE_SECONDS_MAX:
                return written
        raise BenchError(f"the machine is too busy for {rate} updates a second")

    def count_compaction(self, rate: int) -> Written:
        """Write the rest of a period's updates at once, and return what a member writes to compact them."""
        # An idle API server also writes one key for each compaction.
        self._write_objects(max(1, self._bench.count(rate * (COMPACTION_PERIOD_SECONDS - WINDOW_SECONDS))))
        return self._count(self._compact)

    def _count(self, work: Callable[[], object], divisor: float = 1) -> Written:
        before = self._read_mean()
        work()
        return Written(*((now - was) / divisor for now, was in zip(self._read_mean(), before, strict=True)))

    def _read_mean(self) -> Written:
        return Written(*map(statistics.mean, zip(*map(read_written, self._volumes), strict=True)))

    def _age(self) -> None:
        """Fill the store, and leave gaps all over its file."""
        self._write_objects(len(self._objects))
        self._write_objects(len(self._objects) // 3)
        self._compact()
        print(f"    an aged store has {status_of(self._members[0]).dbSize / 1e6:,.0f} MB", flush=True)

    def _write_objects(self, count: int) -> None:
        leader = wait_for_leader(self._members)
        with asking(leader) as channel:
            send_transactions(channel, self._transactions(self._random.sample(self._objects, count)), in_flight=8)
        for member in self._members:
            wait_for_revision(member, revision_of(leader))
        self._settle()

    def _transactions(self, numbers: Sequence[int]) -> Iterator[bytes]:
        for at in range(0, len(numbers), PUTS_PER_TXN):
            request = rpc_pb2.TxnRequest()
            for number in numbers[at : at + PUTS_PER_TXN]:
                put = request.success.add().request_put
                put.key = b"/registry/objects/%d" % number
                put.value = draw_value(self._random, self._random.choice(VALUE_BYTES))
            yield request.SerializeToString()

    def _compact(self) -> None:
        before = [count_compactions(member) for member in self._members]
        try:
            with asking(self._members[0]) as channel:
                request = rpc_pb2.CompactionRequest(revision=revision_of(self._members[0]))
                channel.unary(b"/etcdserverpb.KV/Compact", request.SerializeToString(), CALL_SECONDS_MAX)
        except EtcdError as error:
            raise BenchError(f"the compaction failed: {error}") from error
        # A physical compaction would wait for only one member.
        deadline = time.monotonic() + CALL_SECONDS_MAX
        for member, count in zip(self._members, before, strict=True):
            while count_compactions(member) == count:
                if time.monotonic() > deadline:
                    raise BenchError(f"a compaction has not ended after {CALL_SECONDS_MAX:.0f} s")
                time.sleep(POLL_SECONDS)
        self._settle()

    def _settle(self) -> None:
        """Wait until all earlier work has reached the devices."""
        time.sleep(self._bench.seconds(COMMIT_WAIT_SECONDS))
        for volume in self._volumes:
            write_back(volume)


def count_compactions(member: Member) -> int:
    """Return how many compactions the member has finished."""
    _, page = read_page(f"https://{member.address}/metrics", member.access.ssl_context(), timeout=CHECK_SECONDS_MAX)
    if not (found := re.search(rb"\netcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count (\d+)", page)):
        raise BenchError("the member's metrics do not count compactions")
    return int(found[1])


def find_obstacle(bench: Workbench) -> str | None:
    """Return why this machine cannot count disk writes, if it cannot."""
    try:
        with bench.fresh_folder() as folder, counted_volume(folder / "volume") as volume:
            read_written(volume)
    except (BenchError, OSError) as error:
        return str(error)
    return None
