"""The table of results, for the terminal and for RESULTS.md."""

import dataclasses
import re
from pathlib import Path
from typing import Final

from benchmarks.capacity import FACTOR_MIN
from benchmarks.catalogue import GROUPS, matches
from benchmarks.disk import SIDES
from benchmarks.member import Contender
from benchmarks.runner import Result, Run

# One member, so that all CPU time is that of one process.
CORE_ROWS: Final = {"put-100x10": "writes", "range-linearizable": "linearizable reads"}
# Above this value the client uses all of its core, and limits the result.
CLIENT_BUSY_MAX: Final = 0.95
STOLEN_MAX: Final = 0.01
# A row is marked if the largest round of one side is more than a fifth above its smallest.
SPREAD_MAX: Final = 1.2
NOTHING: Final = "-"

HEADINGS: Final = ("what", "ours", "etcd", "unit", "ours/etcd", "target", "", "CPU us ours", "CPU us etcd", "anon MiB")
# These columns are left-aligned; all others contain numbers and are right-aligned.
LEFT_COLUMNS: Final = frozenset({0, 3, 6})


def table(run: Run) -> list[list[str]]:
    """Return the cells, with the headings first."""
    cells = [list(HEADINGS), *(_cells(result) for result in run.results)]
    if any(result.samples[Contender.DEBIAN] for result in run.results):
        cells[0] += [f"etcd {Contender.DEBIAN.value}", "ours/best"]
        for line, result in zip(cells[1:], run.results, strict=True):
            line += [median_and_range(result, Contender.DEBIAN), format_figure(result.ratio_to_best)]
    if any(result.samples[Contender.ETCD_1S] for result in run.results):
        cells[0].append(Contender.ETCD_1S.value)
        for line, result in zip(cells[1:], run.results, strict=True):
            line.append(median_and_range(result, Contender.ETCD_1S))
    if any(result.failed(Contender.OURS) is not None for result in run.results):
        cells[0].append("failed ours / etcd")
        for line, result in zip(cells[1:], run.results, strict=True):
            line.append(_failed(result))
    return cells


def _cells(result: Result) -> list[str]:
    row = result.row
    sign = ("ours " if row.target_is_ours else "") + ("<=" if row.lower_is_better else ">=")
    return [
        row.title,
        median_and_range(result, Contender.OURS),
        median_and_range(result, Contender.ETCD),
        row.unit,
        format_figure(result.ratio),
        NOTHING if row.target is None else f"{sign} {row.target}",
        _mark(result),
        _cpu(result.median_cpu_us(Contender.OURS)),
        _cpu(result.median_cpu_us(Contender.ETCD)),
        _anonymous(result),
    ]


def _mark(result: Result) -> str:
    if result.failure is not None:
        return "FAILED"
    verdict = {True: "ok", False: "MISSED", None: ""}[result.reached]
    if not any(_is_noisy(result, one) for one in (Contender.OURS, Contender.ETCD)):
        return verdict
    return f"{verdict}, noisy" if verdict else "noisy"


def _is_noisy(result: Result, contender: Contender) -> bool:
    values = [sample.value for sample in result.samples[contender]]
    return bool(values) and max(values) > SPREAD_MAX * min(values)


def median_and_range(result: Result, contender: Contender) -> str:
    values = [sample.value for sample in result.samples[contender]]
    median = format_figure(result.median(contender))
    return f"{median} ({format_figure(min(values))} to {format_figure(max(values))})" if len(values) > 1 else median


def format_figure(value: float | None) -> str:
    if value is None:
        return NOTHING
    if value < 0.005:
        return "<0.01"
    return f"{value:,.0f}" if value >= 100 else f"{value:.2f}"


def _cpu(value: float | None) -> str:
    return NOTHING if value is None else f"{value:.1f}" if value < 1000 else f"{value:,.0f}"


def _anonymous(result: Result) -> str:
    ours, theirs = (result.median_anonymous_mib(one) for one in (Contender.OURS, Contender.ETCD))
    return NOTHING if ours is None or theirs is None else f"{ours:,.0f} / {theirs:,.0f}"


def _failed(result: Result) -> str:
    ours, theirs = (result.failed(one) for one in (Contender.OURS, Contender.ETCD))
    return NOTHING if ours is None else f"{ours} / {NOTHING if theirs is None else theirs}"


def plain(cells: list[list[str]]) -> str:
    """Return the table as text with aligned columns."""
    widths = [max(len(line[at]) for line in cells) for at in range(len(cells[0]))]
    lines = [
        "  ".join(_pad(text, width, at) for at, (text, width) in enumerate(zip(line, widths, strict=True))).rstrip()
        for line in cells
    ]
    return "\n".join(lines)


def _pad(text: str, width: int, at: int) -> str:
    return text.ljust(width) if at in LEFT_COLUMNS else text.rjust(width)


def markdown(cells: list[list[str]]) -> str:
    """Return the table for the manual, which leaves out the project's own targets."""
    rule = ["---" if at in LEFT_COLUMNS else "---:" for at in range(len(cells[0]))]
    at = HEADINGS.index("target")
    lines = [
        [*line[:at], re.sub(r"^(ok|MISSED)(, )?", "", line[at + 1]), *line[at + 2 :]]
        for line in [cells[0], rule, *cells[1:]]
    ]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)


def notes(run: Run) -> list[str]:
    """Return notes on the results: the client's capacity, where it was too slow, and a busy host."""
    said = [_capacity_note(run, at) for at in range(len(run.capacities))]
    if run.stolen >= STOLEN_MAX:
        said.append(
            f"the host of this virtual machine took {run.stolen:.0%} of its CPU time: the longest calls include that"
        )
    for result in run.results:
        for contender in Contender:
            busy = result.median_client_busy(contender)
            if busy is not None and busy >= CLIENT_BUSY_MAX:
                said.append(f"{result.row.title}: the client was busy all the time ({busy:.0%}) with {contender.value}")
        said.extend(f"{result.row.title}: measured again after {reason}" for reason in result.repeated)
        if result.failure is not None:
            said.append(f"{result.row.title}: {result.failure}")
    return said


def _capacity_note(run: Run, at: int) -> str:
    capacity = run.capacities[at]
    factor = run.capacity_factor(capacity)
    text = (
        f"our load client, {capacity.shape}, against an empty server: {capacity.requests_per_second:,.0f} req/s at "
        f"{capacity.client_cpu_us:.1f} us of CPU"
    )
    if factor is None:
        return text
    verdict = "" if factor >= FACTOR_MIN else f": LESS than the {FACTOR_MIN:.0f} asked for"
    return f"{text}, {factor:.1f} times the faster server's{verdict}"


def cores_table(run: Run) -> str:
    """Return how many cores etcd would need for our rate, at its measured CPU time for a request."""
    lines = ["| one member | our requests a second | etcd's CPU us for one | cores that etcd needs for our rate |"]
    lines.append("| --- | ---: | ---: | ---: |")
    for name, title in CORE_ROWS.items():
        result = run.result_named(name)
        if result and (rate := result.median(Contender.OURS)) and (cpu_us := result.median_cpu_us(Contender.ETCD)):
            lines.append(f"| {title} | {rate:,.0f} | {cpu_us:.1f} | {rate * cpu_us / 1e6:.1f} |")
    return "\n".join(lines)


def documents(run: Run, about: list[str]) -> list[str]:
    """Return the generated parts of RESULTS.md. Targets and remarks on the run stay in the terminal."""
    facts = ";\n".join("; ".join(about[at : at + 2]) for at in range(0, len(about), 2))
    light, busy = (
        markdown(table(dataclasses.replace(run, results=[one for one in run.results if matches(one.row, group)])))
        for group in GROUPS
    )
    parts = {
        "run": f"Medians of {run.rounds} rounds, with the lowest and the highest round in brackets.\n{facts}",
        "light": light,
        "busy": f"{busy}\n\n{cores_table(run)}",
    }
    return [between_marks(name, "--write", text) for name, text in parts.items()]


def failover_document(run: Run) -> str:
    """Return the failover table of RESULTS.md, which comes from a run of its own."""
    lines = [
        f"The longest put in ms: the median and the range of {run.rounds} rounds. Failed puts are summed over all.",
        "",
        "| fault | ours | etcd | ours/etcd | failed puts, ours / etcd |",
        "| --- | ---: | ---: | ---: | ---: |",
    ]
    for result in run.results:
        ours, theirs = (median_and_range(result, one) for one in (Contender.OURS, Contender.ETCD))
        lines.append(f"| {result.row.title} | {ours} | {theirs} | {result.ratio:.3f} | {_failed(result)} |")
    return between_marks("failover", '"--write --only failover"', "\n".join(lines))


def disk_table(run: Run) -> str:
    lines = [
        "| load | unit | ours | etcd | etcd, 1 s | ours/etcd | ours/etcd, 1 s |",
        "| --- | --- | ---: | ---: | ---: | ---: | ---: |",
    ]
    for result in run.results:
        ours, *others = (result.median(one) or 0.0 for one in SIDES)
        cells = [result.row.title.partition(": ")[2], result.row.unit]
        cells += [median_and_range(result, one) for one in SIDES]
        cells += [format_figure(ours / other if other else None) for other in others]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def queue_table(run: Run) -> str:
    lines = ["| jobs a second | ours | Procrastinate | ratio |", "| --- | ---: | ---: | ---: |"]
    for result in run.results:
        title = result.row.title.partition(": ")[2].partition(",")[0]
        ours, theirs = (median_and_range(result, one) for one in (Contender.OURS, Contender.ETCD))
        lines.append(f"| {title} | {ours} | {theirs} | {format_figure(result.ratio)} |")
    return "\n".join(lines)


def between_marks(name: str, arguments: str, text: str) -> str:
    return f"<!-- begin of {name}: `make bench ARGS={arguments}` -->\n\n{text}\n\n<!-- end of {name} -->"


def write_document(path: Path, written: str) -> None:
    """Replace the generated part that begins and ends like `written`. Raises ValueError if its marks are missing."""
    text, lines = path.read_text(), written.splitlines()
    head, begin, rest = text.partition(lines[0])
    _, end, tail = rest.partition(lines[-1])
    if not (begin and end):
        raise ValueError(f"{path.name} lacks the marks between which the table stands")
    path.write_text(head + written + tail)
