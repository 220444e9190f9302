"""Signals that stop a block of code once, and never its clean-up."""

import asyncio
import os
import signal

import pytest

from etcdkit.cli.etcdctl.interruption import Interrupted, Interruption


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_the_first_signal_stops_the_block_and_later_ones_do_nothing(number: int) -> None:
    async def scenario() -> bool:
        signals = Interruption()
        is_clean = False
        with pytest.raises(Interrupted, match="context canceled"):
            async with signals.stops_block():
                try:
                    os.kill(os.getpid(), number)
                    await asyncio.Event().wait()
                finally:
                    signals._on_signal()
                    await asyncio.sleep(0)
                    is_clean = True
        return is_clean

    assert asyncio.run(scenario())


def test_a_signal_between_blocks_stops_the_next_one() -> None:
    async def scenario() -> None:
        signals = Interruption()
        async with signals.stops_block():
            pass
        signals._on_signal()
        with pytest.raises(Interrupted):
            async with signals.stops_block():
                await asyncio.Event().wait()

    asyncio.run(scenario())


def test_other_timeouts_pass() -> None:
    async def scenario() -> None:
        async with Interruption().stops_block(), asyncio.timeout(0):
            await asyncio.Event().wait()

    with pytest.raises(TimeoutError):
        asyncio.run(scenario())
