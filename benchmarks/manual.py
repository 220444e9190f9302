"""Puts the tables of a run into RESULTS.md, and its charts into the manual."""

from typing import Final

from benchmarks import pictures, report
from benchmarks.full_size.objects import FULL
from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.full_size.tables import steps_table
from benchmarks.member import REPOSITORY
from benchmarks.runner import Run

DOCS: Final = REPOSITORY / "docs"
RESULTS: Final = REPOSITORY / "benchmarks/RESULTS.md"
# Each of these comes from a run of its own.
PARTS: Final = ("failover", "disk", "full", "queue")


def publish(run: Run, about: list[str], part: str) -> None:
    """Write one of PARTS, or else the tables of light and heavy load."""
    if part == "failover":
        report.write_document(RESULTS, report.failover_document(run))
    elif part == "disk":
        _publish_table(run, about, part, report.disk_table(run))
        publish_chart(part, "Bytes, writes and flushes that reach a member's disk", pictures.draw_disk(run))
    elif part == "full":
        store = KubernetesStore(scale=FULL)
        _publish_table(run, about, part, steps_table(run, store))
        publish_chart(part, "The duration and the longest update of each step", pictures.draw_steps(run, store))
    elif part == "queue":
        _publish_table(run, about, part, report.queue_table(run))
    else:
        for document in report.documents(run, about):
            report.write_document(RESULTS, document)
        (DOCS / "benchmarks/headline.svg").write_text(pictures.draw(run))


def publish_chart(name: str, description: str, chart: str) -> None:
    (DOCS / f"benchmarks/{name}.svg").write_text(chart)
    link = f"![{description}](../docs/benchmarks/{name}.svg)"
    report.write_document(RESULTS, f"<!-- begin of {name}.svg -->\n\n{link}\n\n<!-- end of {name}.svg -->")


def _publish_table(run: Run, about: list[str], part: str, table: str) -> None:
    text = f"The median and the range of {pictures.rounds_of(run)};\n{about[0]}.\n\n{table}"
    report.write_document(RESULTS, report.between_marks(part, f'"--write --only {part}"', text))
