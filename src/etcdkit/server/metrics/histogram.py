"""A fast histogram: at most one bisection per observation.

    counts[i] is the number of values in (bounds[i-1], bounds[i]]; counts[-1] those above the last bound.

That of prometheus_client is slower: it takes a lock and calls several objects per value.
"""

from bisect import bisect_left
from collections.abc import Iterable


def exponential_buckets(start: float, factor: float, count: int) -> tuple[float, ...]:
    """Return `count` bounds, each `factor` times the one before. Upstream: prometheus.ExponentialBuckets."""
    bounds = [start]
    for _ in range(count - 1):
        bounds.append(bounds[-1] * factor)
    return tuple(bounds)


class Histogram:
    __slots__ = ("bounds", "counts", "sum")

    def __init__(self, bounds: tuple[float, ...]) -> None:
        self.bounds = bounds  # Invariant: not empty, strictly increasing.
        self.counts = [0] * (len(bounds) + 1)
        self.sum = 0.0

    def observe(self, value: float) -> None:
        bucket = 0 if value <= self.bounds[0] else bisect_left(self.bounds, value)  # under load, most are in the first
        self.counts[bucket] += 1
        self.sum += value

    def observe_many(self, values: Iterable[float]) -> None:
        """Add values that were collected elsewhere, for example on another thread."""
        for value in values:
            self.observe(value)

    @property
    def count(self) -> int:
        return sum(self.counts)


def observe_child(
    family: dict[tuple[str, ...], Histogram], labels: tuple[str, ...], bounds: tuple[float, ...], value: float
) -> None:
    """Add a value to the histogram with these labels; the first value creates it."""
    histogram = family.get(labels)
    if histogram is None:
        histogram = family[labels] = Histogram(bounds)
    histogram.observe(value)
