"""Measurement of a load, with a progress bar on standard output."""

import asyncio
import sys
from collections.abc import Callable, Coroutine
from time import monotonic
from typing import Any

from etcdkit.cli.etcdctl.load import Load, LoadResult
from etcdkit.cli.etcdctl.progress_bar import REFRESH_SECONDS, ProgressBar, terminal_columns
from etcdkit.cli.etcdctl.schedule import LoadSchedule


def run_loop(work: Coroutine[Any, Any, LoadResult]) -> LoadResult:
    """Run `work` to its end, with uvloop if it is installed: this client needs much of a core."""
    try:
        import uvloop
    except ModuleNotFoundError:
        return asyncio.run(work)
    return uvloop.run(work)


async def measure(load: Load, schedule: LoadSchedule, *, total: int, done: Callable[[float], int]) -> LoadResult:
    """Run the load to its end; `done` says, for the seconds since its start, how much of `total` the bar shows."""
    await load.connect()
    began = monotonic()
    bar = ProgressBar(total, began=began, columns=terminal_columns())

    async def show() -> None:
        while True:
            now = monotonic()
            _write(bar.text(done(now - began), now))
            await asyncio.sleep(REFRESH_SECONDS)

    async with asyncio.TaskGroup() as tasks:
        showing = tasks.create_task(show())
        result = await load.run(schedule)
        showing.cancel()
    now = monotonic()
    _write(bar.last_text(done(now - began) if load.is_stopped else total, now))
    await load.close()
    return result


def _write(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()
