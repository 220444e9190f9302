"""Draws the bystander's waits from two files of `make neighbours ARGS="--record FILE"`, for the manual."""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks.manual import publish_chart
from benchmarks.neighbours.records import Record, read_records
from benchmarks.panels import Panel, Rounds, describe_rounds, panel_chart


def draw(ours: Sequence[Record], theirs: Sequence[Record]) -> str:
    """Raise ValueError unless both servers ran the same rows under the same conditions."""
    conditions = {record.conditions for record in (*ours, *theirs)}
    if len(conditions) != 1:
        raise ValueError(f"the records must have one set of conditions, and have {sorted(conditions)}")
    names = list(dict.fromkeys(record.row for record in ours))
    if lonely := set(names) ^ {record.row for record in theirs}:
        raise ValueError(f"only one server ran {', '.join(sorted(lonely))}")
    rows = [[[record for record in side if record.row == name] for side in (ours, theirs)] for name in names]
    panel = Panel(f"seconds; {conditions.pop()}", [[summarize(side) for side in row] for row in rows])
    rounds = describe_rounds(len(side) for row in rows for side in row)
    return panel_chart("A bystander's longest wait beside demanding clients", rounds, names, [panel])


def summarize(records: Sequence[Record]) -> Rounds:
    kills = sum(record.has_kill for record in records)
    counts = {"✕ killed": kills, "failed": sum(bool(record.faults) for record in records) - kills}
    fault = ", ".join(f"{what} in {count} of {len(records)}" for what, count in counts.items() if count)
    # A kill ends the round, so the waits until then would look too good.
    return Rounds([one.wait_seconds for one in records if one.wait_seconds is not None and not one.has_kill], fault)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.neighbours.chart", description=__doc__)
    parser.add_argument("ours", type=Path)
    parser.add_argument("upstream", type=Path)
    options = parser.parse_args()
    try:
        chart = draw(read_records(options.ours), read_records(options.upstream))
        publish_chart("neighbours", "The bystander's longest wait in each row, and the kills", chart)
    except (OSError, ValueError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
