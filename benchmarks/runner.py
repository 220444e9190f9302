"""Runs the rounds of every scenario (etcdkit, etcd, etcdkit, etcd ...), and computes the medians.

All rounds of a scenario follow each other, so that all contenders run under the same conditions, even if the machine
becomes slower later.
"""

import statistics
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from benchmarks.capacity import FACTOR_MIN, Capacity, measure_capacity
from benchmarks.catalogue import FAILOVER, REAL
from benchmarks.disk import SIDES, DiskWrites
from benchmarks.everyday import Everyday
from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.growth import Growth
from benchmarks.machine import read_cpu_ticks
from benchmarks.member import WITH_DEFAULTS, Contender, choose_contenders
from benchmarks.pauses import LoopPauses
from benchmarks.process import BenchError
from benchmarks.queues import QueueJobs
from benchmarks.requests import DistinctPuts
from benchmarks.scenario import Row, Sample, Scenario, Workbench
from benchmarks.storms import STORMS


@dataclass(slots=True, kw_only=True)
class Result:
    """All rounds of one row."""

    row: Row
    samples: dict[Contender, list[Sample]] = field(default_factory=lambda: {one: [] for one in Contender})
    failure: str | None = None
    # The reasons why measurements were repeated.
    repeated: list[str] = field(default_factory=list)

    def add(self, contender: Contender, sample: Sample) -> None:
        if sample.error is None:
            self.samples[contender].append(sample)
        else:
            self.failure = f"{contender.value}: {sample.error}"

    def median(self, contender: Contender) -> float | None:
        return _median([sample.value for sample in self.samples[contender]])

    def median_cpu_us(self, contender: Contender) -> float | None:
        return _median([sample.server_cpu_us for sample in self.samples[contender]])

    def median_anonymous_mib(self, contender: Contender) -> float | None:
        return _median([sample.anonymous_mib for sample in self.samples[contender]])

    def median_client_busy(self, contender: Contender) -> float | None:
        return _median([sample.client_busy for sample in self.samples[contender]])

    def failed(self, contender: Contender) -> int | None:
        """Return the failed requests of all rounds together: a median would hide rare ones."""
        counts = [sample.failed for sample in self.samples[contender] if sample.failed is not None]
        return sum(counts) if counts else None

    @property
    def ratio(self) -> float | None:
        """Our result divided by etcd's."""
        ours, theirs = self.median(Contender.OURS), self.median(Contender.ETCD)
        return ours / theirs if ours is not None and theirs else None

    @property
    def ratio_to_best(self) -> float | None:
        """Our result divided by the better one of both references."""
        ours, first, second = (self.median(one) for one in WITH_DEFAULTS)
        if ours is None or not first or not second:
            return None
        return ours / (min(first, second) if self.row.lower_is_better else max(first, second))

    @property
    def reached(self) -> bool | None:
        """Whether the target is reached; None: there is no target."""
        if self.failure is not None or self.failed(Contender.OURS):
            return False
        figure = self.median(Contender.OURS) if self.row.target_is_ours else self.ratio
        if self.row.target is None or figure is None:
            return None
        # Rounded as it is printed, to two digits.
        ratio = round(figure, 2)
        return ratio <= self.row.target if self.row.lower_is_better else ratio >= self.row.target


@dataclass(slots=True, kw_only=True)
class Run:
    """All results of one run of the benchmark."""

    rounds: int
    results: list[Result] = field(default_factory=list)
    capacities: list[Capacity] = field(default_factory=list)
    # The share of the CPU time that the host of a virtual machine gave to others.
    stolen: float = 0.0

    def result_named(self, name: str) -> Result | None:
        return next((result for result in self.results if result.row.name == name), None)

    def capacity_factor(self, capacity: Capacity) -> float | None:
        """Return the client's speed relative to the faster server; below FACTOR_MIN the results are doubtful."""
        result = self.result_named(f"distinct-{capacity.shape}")
        medians = [result.median(one) for one in Contender] if result else []
        fastest = max((value for value in medians if value is not None), default=0.0)
        return capacity.requests_per_second / fastest if fastest else None


def run_all(bench: Workbench, scenarios: list[Scenario], rounds: int, only: Contender | None = None) -> Run:
    """Run all scenarios, with all contenders or `only` one. A failure is noted in its row, and the others continue."""
    run = Run(rounds=rounds)
    stolen_before, all_before = read_cpu_ticks()
    for scenario in scenarios:
        if isinstance(scenario, DistinctPuts):
            run.capacities.append(_measure_capacity(bench, scenario))
        results = [Result(row=row) for row in scenario.rows]
        run.results.extend(results)
        try:
            _run_rounds(bench, scenario, results, min(rounds, scenario.rounds_max or rounds), only)
        except BenchError as error:
            say(f"  failed: {error}")
            for result in results:
                result.failure = str(error)
    stolen, all_ticks = read_cpu_ticks()
    run.stolen = (stolen - stolen_before) / max(all_ticks - all_before, 1)
    return run


def _run_rounds(
    bench: Workbench, scenario: Scenario, results: list[Result], rounds: int, only: Contender | None
) -> None:
    say(", ".join(dict.fromkeys(row.title for row in scenario.rows)))
    contenders = [one for one in _contenders_of(scenario) if only in (None, one)]
    if isinstance(scenario, DiskWrites):
        sides = _measure(partial(scenario.measure_rounds, bench, contenders, rounds), "side by side", results)
        for contender, side in zip(contenders, sides, strict=True):
            for result in results:
                result.samples[contender] = [Sample(value=value) for value in side[result.row.name]]
        return
    for number in range(1, rounds + 1):
        for contender, samples in _measure_round(bench, scenario, contenders, results):
            for result in results:
                if result.row.name in samples:
                    result.add(contender, samples[result.row.name])
            rows = [row for row in scenario.rows if row.name in samples and not samples[row.name].error]
            figures = ", ".join(f"{samples[row.name].value:,.4g} {row.unit}" for row in rows)
            say(f"  round {number} {contender.value:7} {figures}")


def _contenders_of(scenario: Scenario) -> list[Contender]:
    if isinstance(scenario, LoopPauses | Growth):  # they look for long turns, and etcd has no event loop
        return [Contender.OURS]
    if isinstance(scenario, DiskWrites):
        return list(SIDES)
    if isinstance(scenario, QueueJobs):  # those rows compare two client libraries, not servers
        return [Contender.OURS, Contender.ETCD]
    if scenario in (*REAL, *FAILOVER, *STORMS) or isinstance(scenario, KubernetesStore | Everyday):
        return [Contender.OURS, Contender.ETCD]  # against a current etcd
    return choose_contenders()


def _measure_round(
    bench: Workbench, scenario: Scenario, contenders: list[Contender], results: list[Result]
) -> Iterator[tuple[Contender, dict[str, Sample]]]:
    if isinstance(scenario, Everyday):
        together = _measure(partial(scenario.measure_together, bench, contenders), "side by side", results)
        yield from zip(contenders, together, strict=True)
        return
    for contender in contenders:
        yield contender, _measure(partial(scenario.measure, bench, contender), contender.value, results)


def _measure[T](measure: Callable[[], T], name: str, results: list[Result]) -> T:
    """Measure, and once more after a failure (another program may have taken the port); the report mentions it."""
    try:
        return measure()
    except BenchError as error:
        say(f"  {name} once more: {error}")
        for result in results:
            result.repeated.append(f"{name}: {error}")
    return measure()


def _measure_capacity(bench: Workbench, scenario: DistinctPuts) -> Capacity:
    capacity = measure_capacity(bench, scenario.shape)
    say(
        f"our load client, {capacity.shape}, against an empty server: {capacity.requests_per_second:,.0f} req/s "
        f"(to be {FACTOR_MIN:.0f} times the faster server's)"
    )
    return capacity


def say(text: str) -> None:
    """Print the progress: the whole run takes many minutes."""
    print(text, flush=True)


def _median(values: list[float] | list[float | None]) -> float | None:
    known = [value for value in values if value is not None]
    return statistics.median(known) if known else None
