"""The list of all measurements, in the order of the table, with their targets.

With these counts each measurement takes some seconds on two cores, and all of them, in five rounds, about an hour.
"""

from typing import Final

from benchmarks import messages
from benchmarks.cluster import OnCluster
from benchmarks.disk import DiskWrites
from benchmarks.distance import Distance
from benchmarks.everyday import Everyday
from benchmarks.failover import FAULTS, Failover
from benchmarks.fleet import Fleet, FleetRestarts, KeepAlives
from benchmarks.full_size.objects import LARGEST_SCALES, SCALES, STEADY
from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.full_size.steps import LARGEST_STEPS, STEADY_UPDATES
from benchmarks.growth import GROWTH
from benchmarks.large import LargeStore
from benchmarks.pauses import LoopPauses
from benchmarks.queues import QueueJobs
from benchmarks.real import LargeValues, LeaderMemory, Paced, WatchDelay
from benchmarks.requests import DistinctPuts, H2loadReads, H2loadWrites, Shape, WritesOnH2
from benchmarks.scenario import Row, Scenario
from benchmarks.secured import OverTls, WithTokens
from benchmarks.starts import Starts
from benchmarks.stores import ManyKeys, MemoryAfterPuts
from benchmarks.storms import STORMS

PER_SECOND: Final = "req/s"
MIB: Final = "MiB"


def request_row(name: str, title: str, target: float) -> Row:
    return Row(name=name, title=title, unit=PER_SECOND, target=target)


# The targets for puts, of one key or of distinct ones.
PUT_SHAPES: Final = (
    (Shape(connections=1, streams=1, requests=10_000), 1.2),
    (Shape(connections=100, streams=1, requests=60_000), 1.3),
    (Shape(connections=100, streams=10, requests=120_000), 1.5),
)

PUTS: Final = tuple(
    H2loadWrites(
        row=request_row(f"put-{shape}", f"put 256 B, one key, {shape}", target),
        shape=shape,
        path=messages.PUT_PATH,
        message=messages.put(),
    )
    for shape, target in PUT_SHAPES
)

PUTS_ON_H2: Final = WritesOnH2(
    row=Row(
        name="h2-put", title="put 256 B, one key, 10x10, ours on h2", unit=PER_SECOND, target=1000, target_is_ours=True
    ),
    shape=Shape(connections=10, streams=10, requests=10_000),
    path=messages.PUT_PATH,
    message=messages.put(),
)

DISTINCT_PUTS: Final = tuple(
    DistinctPuts(row=request_row(f"distinct-{shape}", f"put 256 B, distinct keys, {shape}", target), shape=shape)
    for shape, target in PUT_SHAPES
)

READS: Final = (
    H2loadReads(
        row=request_row("range-linearizable", "range of one key, linearizable, 100x10", 1.0),
        shape=Shape(connections=100, streams=10, requests=150_000),
        keys=1,
        message=messages.range_one(serializable=False),
    ),
    H2loadReads(
        row=request_row("range-serializable", "range of one key, serializable, 100x10", 1.0),
        shape=Shape(connections=100, streams=10, requests=150_000),
        keys=1,
        message=messages.range_one(serializable=True),
    ),
    H2loadReads(
        row=request_row("range-1000", "range of 1,000 keys, linearizable, 10x1", 1.0),
        shape=Shape(connections=10, streams=1, requests=4_000),
        keys=messages.RANGE_KEYS,
        message=messages.range_all(),
    ),
)

TXN: Final = H2loadWrites(
    row=request_row("txn", "txn, compare and put 256 B, 100x10", 1.5),
    shape=Shape(connections=100, streams=10, requests=100_000),
    path=messages.TXN_PATH,
    message=messages.compare_and_put(),
)

# Calls with a user's token, compared with calls without one.
WITH_TOKENS: Final = tuple(
    WithTokens(
        calls=H2loadWrites(
            row=Row(name=f"auth-{name}-{shape}", title=f"put 256 B, {title}, {shape}", unit=PER_SECOND, target=None),
            shape=shape,
            path=messages.PUT_PATH,
            message=messages.put(),
        ),
        share=Row(
            name=f"auth-{name}-{shape}-share",
            title=f"put 256 B, {title}, {shape}: of those without",
            unit="share",
            target=0.85,
            target_is_ours=True,
        ),
        is_jwt=name == "jwt",
    )
    for name, title, shape in (
        ("simple", "simple token", PUT_SHAPES[0][0]),
        ("simple", "simple token", PUT_SHAPES[-1][0]),
        ("jwt", "JSON Web Token", PUT_SHAPES[-1][0]),
    )
)

OVER_TLS: Final = (
    OverTls(
        calls=H2loadWrites(
            row=request_row("tls-put", "put 256 B over TLS, one key, 100x10", 1.5),
            shape=Shape(connections=100, streams=10, requests=100_000),
            path=messages.PUT_PATH,
            message=messages.put(),
        )
    ),
    OverTls(
        calls=H2loadReads(
            row=request_row("tls-range", "range of one key over TLS, serializable, 100x10", 3.0),
            shape=Shape(connections=100, streams=10, requests=120_000),
            keys=1,
            message=messages.range_one(serializable=True),
        )
    ),
)

# Three members: the leader gets the requests, and all members store them.
CLUSTER_PUTS: Final = tuple(
    OnCluster(
        calls=H2loadWrites(
            row=request_row(f"cluster-put-{shape}", f"three members, put 256 B, one key, {shape}", target),
            shape=shape,
            path=messages.PUT_PATH,
            message=messages.put(),
        )
    )
    for shape, target in (
        (Shape(connections=1, streams=1, requests=4_000), 0.9),
        (Shape(connections=100, streams=1, requests=40_000), 1.2),
        (Shape(connections=100, streams=10, requests=80_000), 1.3),
    )
)

CLUSTER_READS: Final = OnCluster(
    calls=H2loadReads(
        row=request_row("cluster-range", "three members, range of one key, linearizable, 100x10", 1.0),
        shape=Shape(connections=100, streams=10, requests=120_000),
        keys=1,
        message=messages.range_one(serializable=False),
    )
)

MEMORY_AFTER_PUTS: Final = MemoryAfterPuts(
    row=Row(
        name="memory-puts", title="memory after 300,000 puts of one key", unit=MIB, target=1.0, lower_is_better=True
    ),
    shape=Shape(connections=100, streams=10, requests=300_000),
)

MANY_KEYS: Final = ManyKeys(
    load=Row(name="load-keys", title="loading 1 M keys x 256 B, 100 a txn", unit="keys/s", target=None),
    memory=Row(name="memory-keys", title="memory with 1 M keys x 256 B", unit=MIB, target=1.0, lower_is_better=True),
    start=Row(name="start-keys", title="start on 1 M keys", unit="s", target=1.5, lower_is_better=True),
    keys=1_000_000,
)

EVERYDAY: Final = (Everyday(), Everyday(name="everyday-pinned", title="everyday, one core", is_pinned=True))
DISK: Final = (DiskWrites(is_aged=False), DiskWrites(is_aged=True))

# `--only real`: three rounds take about five minutes.
REAL: Final[tuple[Scenario, ...]] = (
    Paced(),
    Distance(),
    LeaderMemory(),
    LargeValues(kilobytes=5, keys=3_000, requests=15_000),
    LargeValues(kilobytes=16, keys=2_000, requests=8_000),
    LargeValues(kilobytes=500, keys=50, requests=500),
    WatchDelay(has_tls=False),
    WatchDelay(has_tls=True),
    Starts(),
)

# `--only failover`: a round takes about two and a half minutes.
FAILOVER: Final = tuple(Failover(fault=fault, size=size) for size in (3, 5) for fault in FAULTS)

# The rows that the manual shows: `--only light` and `--only busy`.
GROUPS: Final = {
    "light": (
        "everyday-cpu",
        "everyday-p50",
        "everyday-rss",
        "everyday-pinned-cpu",
        "everyday-pinned-p50",
        "real-paced-cpu",
        "real-paced-p50",
        "real-paced-rss",
        "real-distance-follower",
        "real-distance-leader",
        "real-distance-put",
        "real-start",
    ),
    "busy": (
        "put-1x1",
        "put-100x10",
        "range-linearizable",
        "cluster-range",
        "memory-keys",
        "real-txn-5",
    ),
}

SCENARIOS: Final[tuple[Scenario, ...]] = (
    *PUTS,
    *DISTINCT_PUTS,
    PUTS_ON_H2,
    *READS,
    TXN,
    *WITH_TOKENS,
    *OVER_TLS,
    *CLUSTER_PUTS,
    CLUSTER_READS,
    QueueJobs(),
    MEMORY_AFTER_PUTS,
    MANY_KEYS,
    *EVERYDAY,
    *DISK,
    *REAL,
    *FAILOVER,
)


# Only on request, such as `--only large`, `--only pauses` or `--only full`: a round takes some minutes.
ON_REQUEST: Final[tuple[Scenario, ...]] = (
    *GROWTH,
    LargeStore(),
    LoopPauses(millions=1, target_ms=20.0),
    LoopPauses(millions=5, target_ms=50.0),
    *(KubernetesStore(scale=scale) for scale in SCALES),
    KubernetesStore(scale=STEADY, steps=(STEADY_UPDATES,)),
    *(KubernetesStore(scale=scale, steps=LARGEST_STEPS, rounds_max=1) for scale in LARGEST_SCALES),
    Fleet(),
    FleetRestarts(),
    KeepAlives(),
    *STORMS,
)
ALL: Final = (*SCENARIOS, *ON_REQUEST)


def all_rows() -> list[Row]:
    return [row for scenario in ALL for row in scenario.rows]


def select(names: list[str]) -> list[Scenario]:
    """Return the scenarios with these names; `put` selects all rows that begin with `put-`. No names: SCENARIOS.

    Raises ValueError if a name selects nothing.
    """
    if not names:
        return list(SCENARIOS)
    for name in names:
        if not any(matches(row, name) for row in all_rows()):
            raise ValueError(f"no scenario {name!r}; there are: {', '.join(row.name for row in all_rows())}")

    def is_wanted(row: Row) -> bool:
        return any(matches(row, name) for name in names)

    chosen = [scenario for scenario in ALL if any(is_wanted(row) for row in scenario.rows)]
    return [one.narrow(is_wanted) if isinstance(one, KubernetesStore) else one for one in chosen]


def matches(row: Row, name: str) -> bool:
    if name in GROUPS:
        return row.name in GROUPS[name]
    return row.name == name or row.name.startswith(name + "-")
