"""The results of rows as lines of JSON, so that separate runs add up to several rounds."""

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from benchmarks.neighbours.row_run import OUT_OF_MEMORY, RowVerdict


@dataclass(frozen=True, slots=True)
class Record:
    row: str
    conditions: str
    wait_seconds: float | None
    faults: list[str]

    @property
    def has_kill(self) -> bool:
        return any(fault.endswith(OUT_OF_MEMORY) for fault in self.faults)


def append_record(path: Path, row: str, conditions: str, verdict: RowVerdict) -> None:
    record = Record(row, conditions, verdict.worst_wait[0] if verdict.worst_wait else None, verdict.faults)
    with path.open("a") as file:
        print(json.dumps(asdict(record)), file=file)


def read_records(path: Path) -> list[Record]:
    try:
        return [Record(**json.loads(line)) for line in path.read_text().splitlines()]
    except (TypeError, ValueError) as error:
        raise ValueError(f"{path} was not written by --record: {error}") from None
