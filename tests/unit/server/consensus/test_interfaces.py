"""The raft loop with the parts of the shipped server behind its interfaces: a pause is blamed on the right one."""

from pathlib import Path

import pytest

from etcdkit.server.requests.listener import ApiListener
from tests.support.event_loop import run
from tests.support.server.member_on_disk import open_member


@pytest.mark.parametrize("slow", ["sync of the log", "answers and events"])
def test_a_pause_has_the_name_of_the_slow_part(tmp_path: Path, slow: str) -> None:
    seconds = 0.0

    def work(name: str) -> None:
        nonlocal seconds
        seconds += name == slow

    async def scenario() -> None:
        listener = ApiListener(flush=lambda: work("answers and events"), recheck=lambda call_id: None)
        async with open_member(tmp_path, stopwatch=lambda: seconds, listener=listener) as member:
            await member.elect()
            member.wal.on_step = lambda step: work("sync of the log")
            await member.put(1)

            assert list(member.metrics.pause_duration_seconds) == [(slow,)]

    run(scenario())
