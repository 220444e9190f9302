"""Writes metrics in Prometheus' text format, version 0.0.4, exactly as Go's client does.

The writer of prometheus_client prints 1 as 1.0, renames counters and adds `_created` series, so tools that search for
`etcd_mvcc_put_total 2` would not find it.

Families are sorted by name, a family's samples keep their order, and labels are sorted by name, with `le` last.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from typing import Final, Literal

from prometheus_client import GCCollector, PlatformCollector, ProcessCollector
from prometheus_client.core import CollectorRegistry, Metric

from etcdkit.server.metrics.histogram import Histogram
from etcdkit.server.metrics.source import Labels

Kind = Literal["counter", "gauge", "histogram"]
Child = float | Histogram
# A family with labels has children: a mapping is shown sorted, a sequence in its own order. None is not shown.
MetricValue = Child | Mapping[Labels, Child] | Sequence[tuple[Labels, Child]] | None

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

# Go writes the shortest form with an exponent outside these powers of ten (strconv.FormatFloat with 'g').
EXPONENT_MIN: Final = -4
EXPONENT_MAX: Final = 6
PLAIN_BELOW: Final = 10**EXPONENT_MAX


class MetricsPage:
    """The body of /metrics: the families of one member or proxy, and those of the process."""

    def __init__(self) -> None:
        self._process = CollectorRegistry()
        for collector in (ProcessCollector, PlatformCollector, GCCollector):
            collector(registry=self._process)

    def text(self, families: Iterable[Metric]) -> bytes:
        return write_text([*(family for family in families if family.samples), *self._process.collect()])


def build_family(name: str, kind: Kind, help_text: str, value: MetricValue, label_names: Labels = ()) -> Metric:
    family = Metric(name, help_text, kind)
    if isinstance(value, Mapping):
        value = sorted(value.items())
    if isinstance(value, Sequence):
        for labels, child in value:
            _add_child(family, dict(zip(label_names, labels, strict=True)), child)
    elif value is not None:
        _add_child(family, {}, value)
    return family


def _add_child(family: Metric, labels: dict[str, str], child: Child) -> None:
    if not isinstance(child, Histogram):
        family.add_sample(family.name, labels, child)
        return
    total = 0
    for bound, count in zip((*child.bounds, float("inf")), child.counts, strict=True):
        total += count
        family.add_sample(family.name + "_bucket", {**labels, "le": format_float(bound)}, total)
    family.add_sample(family.name + "_sum", labels, child.sum)
    family.add_sample(family.name + "_count", labels, total)


def write_text(families: Iterable[Metric]) -> bytes:
    lines: list[str] = []
    for family in sorted(families, key=_shown_name):
        name = _shown_name(family)
        lines.append(f"# HELP {name} {_escape_help(family.documentation)}")
        lines.append(f"# TYPE {name} {_shown_type(family)}")
        for sample in family.samples:
            lines.append(f"{sample.name}{_labels(sample.labels)} {format_float(sample.value)}")
    return ("\n".join(lines) + "\n").encode()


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
