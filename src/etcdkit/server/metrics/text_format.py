"""Writes metrics in Prometheus' text format, version 0.0.4, exactly as Go's client does.

The writer of prometheus_client prints 1 as 1.0, renames counters and adds `_created` series, so tools that search for
`etcd_mvcc_put_total 2` would not find it.

Families are sorted by name, a family's samples keep their order, and labels are sorted by name, with `le` last.

Most of a line is the same at each scrape. So the heads of lines, which are all but the value, are cached.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from functools import lru_cache
from itertools import accumulate
from operator import add
from typing import Final, Literal, NamedTuple

from prometheus_client import GCCollector, PlatformCollector, ProcessCollector
from prometheus_client.core import CollectorRegistry, Metric

from etcdkit.server.metrics.histogram import Histogram
from etcdkit.server.metrics.source import Labels

type Kind = Literal["counter", "gauge", "histogram"]
type Child = float | Histogram
# A family with labels has children: a mapping is shown sorted, a sequence in its own order. None is not shown.
type MetricValue = Child | Mapping[Labels, Child] | Sequence[tuple[Labels, Child]] | None

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

# Go writes the shortest form with an exponent outside these powers of ten (strconv.FormatFloat with 'g').
EXPONENT_MIN: Final = -4
EXPONENT_MAX: Final = 6
PLAIN_BELOW: Final = 10**EXPONENT_MAX
# A member has about 1,200 children; 100 of them are histograms.
CACHED_CHILDREN_MAX: Final = 4096
CACHED_NUMBERS_MAX: Final = 1024


class FamilyText(NamedTuple):
    name: str
    text: str  # empty if the family has no samples


class MetricsPage:
    """The body of /metrics: the families of one member or proxy, and those of the process."""

    def __init__(self) -> None:
        self._process = CollectorRegistry()
        for collector in (ProcessCollector, PlatformCollector, GCCollector):
            collector(registry=self._process)

    def text(self, families: Iterable[FamilyText]) -> bytes:
        shown = sorted([*families, *map(write_collected, self._process.collect())])
        return "".join([family.text for family in shown]).encode()


def build_family(name: str, kind: Kind, help_text: str, value: MetricValue, label_names: Labels = ()) -> FamilyText:
    lines: list[str] = []
    for labels, child in _list_children(value):
        if isinstance(child, Histogram):
            totals = list(accumulate(child.counts))
            heads = _histogram_heads(name, label_names, labels, child.bounds)
            lines += map(add, heads, map(format_float, (*totals, child.sum, totals[-1])), strict=True)
        else:
            lines.append(_cached_head(name, label_names, labels) + format_float(child))
    return _join_family(name, kind, help_text, lines)


def write_collected(family: Metric) -> FamilyText:
    """Write a family of prometheus_client."""
    lines = [
        _head(sample.name, tuple(sample.labels), tuple(sample.labels.values())) + format_float(sample.value)
        for sample in family.samples
    ]
    return _join_family(_shown_name(family), _shown_type(family), family.documentation, lines)


def _list_children(value: MetricValue) -> Sequence[tuple[Labels, Child]]:
    if isinstance(value, (int, float, Histogram)):
        return [((), value)]
    return sorted(value.items()) if isinstance(value, Mapping) else value or ()


def _join_family(name: str, kind: str, help_text: str, lines: list[str]) -> FamilyText:
    comments = f"# HELP {name} {_escape_help(help_text)}\n# TYPE {name} {kind}"
    return FamilyText(name, "\n".join([comments, *lines, ""]) if lines else "")


def _head(name: str, label_names: Labels, labels: Labels) -> str:
    return f"{name}{_labels(dict(zip(label_names, labels, strict=True)))} "


_cached_head: Final = lru_cache(maxsize=CACHED_CHILDREN_MAX)(_head)


@lru_cache(maxsize=CACHED_CHILDREN_MAX)
def _histogram_heads(name: str, label_names: Labels, labels: Labels, bounds: tuple[float, ...]) -> list[str]:
    buckets = [_head(f"{name}_bucket", (*label_names, "le"), (*labels, format_float(le))) for le in (*bounds, math.inf)]
    return [*buckets, _head(f"{name}_sum", label_names, labels), _head(f"{name}_count", label_names, labels)]


def _shown_name(family: Metric) -> str:
    """Return the family's name in the output. prometheus_client stores the names of counters without `_total`."""
    if family.type == "counter" and any(sample.name == family.name + "_total" for sample in family.samples):
        return family.name + "_total"
    if family.type == "info":
        return family.name + "_info"
    return family.name


def _shown_type(family: Metric) -> str:
    return {"info": "gauge", "unknown": "untyped"}.get(family.type, family.type)


def _labels(labels: dict[str, str]) -> str:
    if not labels:
        return ""
    pairs = ",".join(
        f'{name}="{_escape(labels[name])}"' for name in sorted(labels, key=lambda name: (name == "le", name))
    )
    return "{" + pairs + "}"


def _escape(value: str) -> str:
    return value.replace("\\", "\\\\").replace("\n", "\\n").replace('"', '\\"')


def _escape_help(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n")


@lru_cache(maxsize=CACHED_NUMBERS_MAX)
def format_float(value: float) -> str:
    """Return the shortest text that is parsed as `value`, in Go's format."""
    if math.isnan(value):
        return "NaN"
    if math.isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    whole = int(value)
    if whole == value and abs(whole) < PLAIN_BELOW:
        return str(whole)
    number = Decimal(repr(float(value))).normalize()
    _, digits, exponent = number.as_tuple()
    assert isinstance(exponent, int)
    power = len(digits) + exponent - 1
    if EXPONENT_MIN <= power < EXPONENT_MAX:
        return format(number, "f")
    mantissa = "".join(map(str, digits))
    mantissa = mantissa[0] + ("." + mantissa[1:] if len(mantissa) > 1 else "")
    return f"{'-' if value < 0 else ''}{mantissa}e{'-' if power < 0 else '+'}{abs(power):02d}"
