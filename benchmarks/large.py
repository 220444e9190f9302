"""Scenario for a large store: what maintenance takes, and what it costs a client that puts all the time.

    load, each key twice -> pages at three sizes -> the putter starts -> quiet, count, list, snapshot, hash, compaction,
    defragmentation -> the putter ends

A put counts for the work that went on while it was under way.
"""

import array
import itertools
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from benchmarks.clients.protocol import ProbeJob, ready_client
from benchmarks.member import Contender, Member
from benchmarks.scenario import Row, Sample, Workbench, revision_of
from benchmarks.stores import load_keys, memory_sample, quiet_memory
from etcdkit import Client

PAGE_KEYS: Final = 500
PAGES: Final = 20
LISTED_KEYS: Final = 100_000
COUNTS: Final = 5
QUIET_SECONDS: Final = 5.0
PAUSE_SECONDS: Final = 1.0
TIMEOUT_SECONDS: Final = 600.0
PAUSE_MS_MAX: Final = 20.0

Work = dict[str, Callable[[], object]]
Calls = list[tuple[float, float]]


def _seconds(name: str, title: str) -> Row:
    return Row(name=f"large-{name}", title=f"1 M keys: {title}", unit="s", target=1.0, lower_is_better=True)


def _puts(name: str, title: str) -> tuple[Row, Row]:
    """Return the rows for the puts of one stretch: their 99th percentile, and the longest."""
    return (
        Row(name=f"large-{name}-p99", title=f"puts {title}: p99", unit="ms", target=1.0, lower_is_better=True),
        Row(
            name=f"large-{name}-longest",
            title=f"puts {title}: longest",
            unit="ms",
            target=PAUSE_MS_MAX,
            lower_is_better=True,
            target_is_ours=True,
        ),
    )


PAGE_ROWS: Final = {
    keys: Row(
        name=f"large-page-{keys}", title=f"a page of 500 of {keys:,} keys", unit="ms", target=1.0, lower_is_better=True
    )
    for keys in (10_000, 100_000, 1_000_000)
}
MEMORY: Final = Row(name="large-memory", title="1 M keys: memory", unit="MiB", target=1.0, lower_is_better=True)
STRETCH_ROWS: Final = {
    "count": _seconds("count", "count all, five times"),
    "list": _seconds("list", "list 100,000 in pages of 500"),
    "snapshot": _seconds("snapshot", "snapshot"),
    "hash": _seconds("hash", "HashKV"),
    "compact": _seconds("compact", "compaction until it is done"),
    "defrag": _seconds("defrag", "defragmentation"),
}
PUT_ROWS: Final = {
    "quiet": _puts("quiet", "with nothing else going on"),
    "snapshot": _puts("snapshot", "while a snapshot is sent"),
    "hash": _puts("hash", "while the store is hashed"),
    "compact": _puts("compact", "while it is compacted"),
    "defrag": _puts("defrag", "while it is defragmented"),
}


@dataclass(slots=True)
class Stretches:
    """When each piece of work began and ended, by the clock of the machine."""

    times: dict[str, tuple[float, float]] = field(default_factory=dict)

    def run(self, work: Work) -> None:
        """Do each piece of work, in their order."""
        for name, step in work.items():
            time.sleep(PAUSE_SECONDS)  # a call that waited for the last piece of work must not count for this one
            begin = time.monotonic()
            step()
            self.times[name] = begin, time.monotonic()

    def calls_within(self, name: str, calls: Calls) -> Calls:
        """Return (seconds since the work began, milliseconds) of the calls that were under way during a piece of it."""
        begin, end = self.times[name]
        return [(at - begin, seconds * 1000) for at, seconds in calls if at <= end and at + seconds >= begin]


@dataclass(frozen=True, slots=True, kw_only=True)
class LargeStore:
    """See the top of the file."""

    keys: int = 1_000_000
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (*PAGE_ROWS.values(), MEMORY, *STRETCH_ROWS.values(), *itertools.chain(*PUT_ROWS.values()))

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        stretches, samples = Stretches(), {}
        with bench.fresh_member(contender) as member, Client(member.address, timeout=TIMEOUT_SECONDS) as client:
            for keys, row in PAGE_ROWS.items():
                load_keys(member, bench.count(keys))
                samples[row.name] = Sample(value=_page_ms(client))
            keys = bench.count(self.keys)
            load_keys(member, keys)
            samples[MEMORY.name] = memory_sample(quiet_memory(bench, member))
            file = bench.folder / "puts"
            with ready_client("probe", ProbeJob(address=member.address, keys=keys, file=str(file))) as putter:
                putter.begin()
                stretches.run(maintenance(bench, member, client))
                putter.end()
        for name, row in STRETCH_ROWS.items():
            begin, end = stretches.times[name]
            samples[row.name] = Sample(value=end - begin)
        return samples | _put_samples(read_calls(file), stretches)


def _page_ms(client: Client) -> float:
    """Return how long one page of a long list takes, in milliseconds."""
    seconds = []
    for _ in range(PAGES):
        begin = time.monotonic()
        next(iter(client.scan("", page=PAGE_KEYS)))
        seconds.append(time.monotonic() - begin)
    return statistics.median(seconds) * 1000


def maintenance(bench: Workbench, member: Member, client: Client) -> Work:
    """Return what an operator does with a large store."""
    return {
        "quiet": lambda: time.sleep(QUIET_SECONDS / 10 if bench.quick else QUIET_SECONDS),
        "count": lambda: [client.count() for _ in range(COUNTS)],
        "list": lambda: sum(1 for _ in itertools.islice(client.scan("", page=PAGE_KEYS), bench.count(LISTED_KEYS))),
        # Not saved: a backup goes to another disk than the member's.
        "snapshot": lambda: sum(len(part.blob) for part in client.rpc.maintenance.snapshot(TIMEOUT_SECONDS)),
        "hash": client.maintenance.hash_kv,
        "compact": lambda: client.maintenance.compact(revision_of(member), physical=True),
        "defrag": lambda: client.maintenance.defragment(member.address),
    }


def read_calls(file: Path) -> Calls:
    """Return (begin, seconds) of each call."""
    times = array.array("d", file.read_bytes())
    return list(zip(times[::2], times[1::2], strict=True))


def _put_samples(puts: Calls, stretches: Stretches) -> dict[str, Sample]:
    samples = {}
    for name, (p99, longest) in PUT_ROWS.items():
        within = stretches.calls_within(name, puts)
        ranked = sorted(ms for _, ms in within)
        samples[p99.name] = Sample(value=ranked[len(ranked) * 99 // 100])
        samples[longest.name] = Sample(value=ranked[-1])
    return samples
