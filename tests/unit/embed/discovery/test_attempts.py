"""Attempts to register with a discovery service: the delays between them."""

import asyncio

from etcdkit.embed.discovery.attempts import Backoff
from tests.unit.log_lines import Lines, logger_with


def test_attempts_come_at_growing_intervals_up_to_a_limit() -> None:
    kept = Lines()

    async def run() -> None:
        backoff = Backoff(logger_with(kept), url="http://d", unit_seconds=1e-9)
        for _ in range(10):
            await backoff.wait("why")

    asyncio.run(run())
    lines = kept.lines
    assert [line["backoff"] for line in lines][:3] == ["2ns", "4ns", "8ns"]
    assert [line["backoff"] for line in lines][-3:] == ["256ns"] * 3
    assert {(line["msg"], line["url"], line["reason"]) for line in lines} == {
        ("retry connecting to discovery service", "http://d", "why")
    }
