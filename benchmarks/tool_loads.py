"""The CPU time of one member for loads of etcd's own `benchmark` tool."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.member import Contender
from benchmarks.process import BenchError, end_process, start_process
from benchmarks.scenario import Row, Sample, Workbench
from benchmarks.storms import STORM_SECONDS_MAX, TOOL, check_tool


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolLoad:
    """`arguments` end with the flag that takes `count`."""

    name: str
    title: str
    arguments: Sequence[str]
    count: int
    rounds_max: int | None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (Row(name=self.name, title=self.title, unit="us", target=0.9, lower_is_better=True),)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        check_tool()
        count = bench.count(self.count)
        output = bench.folder / "tool.log"
        with bench.fresh_member(contender) as member, output.open("wb") as log:
            before = member.cpu_seconds()
            tool = start_process([str(TOOL), f"--endpoints={member.address}", *self.arguments, str(count)], log=log)
            try:
                tool.wait(STORM_SECONDS_MAX)
            finally:
                end_process(tool)
            seconds = member.cpu_seconds() - before
        report = output.read_text()
        if tool.returncode or "Error distribution:" in report:
            raise BenchError(f"the tool failed: {report[-300:]}")
        return {self.name: Sample(value=1e6 * seconds / count)}


TOOL_LOADS: Final = (
    ToolLoad(
        name="tool-watch",
        title="watch-get: CPU for a watcher of 8 past events",
        arguments=("watch-get", "--streams=10", "--watchers"),
        count=5_000,
    ),
    ToolLoad(
        name="tool-lock",
        title="stm with the Lock service: CPU for a transaction",
        arguments=("stm", "--stm-locker=lock-rpc", "--clients=10", "--total"),
        count=1_000,
    ),
)
