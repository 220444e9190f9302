"""A measurement shows its progress."""

import asyncio
from collections import Counter
from typing import cast

import pytest

from etcdkit.cli.etcdctl.load import Load, LoadResult
from etcdkit.cli.etcdctl.measuring import measure
from etcdkit.cli.etcdctl.schedule import Count, LoadSchedule


class Writes:
    """A load of two steps."""

    def __init__(self, *, is_stopped: bool) -> None:
        self.is_stopped = is_stopped
        self.finished = 0

    async def connect(self) -> None: ...

    async def close(self) -> None: ...

    async def run(self, schedule: LoadSchedule) -> LoadResult:
        await asyncio.sleep(0)
        self.finished += 1
        return LoadResult(1.0, [0.5], Counter())


@pytest.mark.parametrize(("is_stopped", "last"), [(False, "2 / 2"), (True, "1 / 2")])
def test_the_bar_ends_where_the_load_does(is_stopped: bool, last: str, capsys: pytest.CaptureFixture[str]) -> None:
    load = Writes(is_stopped=is_stopped)
    result = asyncio.run(measure(cast(Load, load), Count(2), total=2, done=lambda elapsed: load.finished))
    assert result.per_second == 1.0
    first, *_, end = capsys.readouterr().out.split("\r")[1:]
    assert first.startswith(" 0 / 2 ")
    assert end.startswith(f" {last} ") and end.endswith("s\n")
