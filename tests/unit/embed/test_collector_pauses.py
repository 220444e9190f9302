"""Long garbage collections count as pauses."""

import asyncio
import gc
import itertools

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.collector_pauses import watch_collections
from etcdkit.server.metrics.source import Histograms
from etcdkit.server.pauses import Pauses
from tests.support.event_loop import run


@pytest.mark.parametrize(("seconds", "expected"), [(0.001, []), (0.5, [("garbage collection",)])])
def test_only_long_collections_are_reported(seconds: float, expected: list[tuple[str]]) -> None:
    histograms: Histograms = {}
    callbacks = list(gc.callbacks)

    async def scenario() -> None:
        clock = itertools.count(0.0, seconds).__next__
        with watch_collections(Pauses(histograms, silent_logger(), clock), clock):
            gc.collect(0)
        await asyncio.sleep(0)

    run(scenario())
    assert (list(histograms), gc.callbacks) == (expected, callbacks)
