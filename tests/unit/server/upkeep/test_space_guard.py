"""The space guard on a running server with a small quota: it compacts, then defragments, and writes go on."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from etcdkit.pb.rpc_pb2 import NOSPACE, CompactionRequest, PutRequest
from etcdkit.server.server import Server
from etcdkit.server.upkeep.space_guard import CHECK_SECONDS, KEPT_REVISIONS
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.unit.log_lines import Lines, logger_with

QUOTA_BYTES = 8 << 20
SETTINGS: dict[str, Any] = {"quota_backend_bytes": QUOTA_BYTES, "reclaim_space_at_percent": 50}


class Checks:
    """Lets the guard look at the time again and again, each time as late as it wants."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.now = server.environment.loop.time()

    async def check(self) -> None:
        self.now += CHECK_SECONDS
        self.server.upkeep.tick(self.now)
        await until(lambda: not (self.server.upkeep._space._running or self.server.upkeep.compactions.is_running))
        self.server.backend.flush()


async def put(server: Server, key: bytes, size: int, count: int) -> None:
    request = PutRequest(key=key, value=bytes(size))
    await asyncio.gather(*(server.service.call(kinds.PUT, request) for _ in range(count)))


@pytest.mark.slow(order=5)
def test_writes_go_on_beyond_what_the_quota_would_hold(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, **SETTINGS) as (server, _):
            checks = Checks(server)
            for _ in range(20):  # in all twice as much as the quota allows
                await put(server, b"a", 2_000, 400)
                await checks.check()
                await checks.check()

            assert server.store.compact_revision >= server.store.current_revision - 2 * KEPT_REVISIONS
            assert server.backend.size_bytes() < QUOTA_BYTES
            assert not server.state.alarms.is_raised(NOSPACE)

    run(scenario())


def test_far_below_the_quota_nothing_is_removed(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, **SETTINGS) as (server, _):
            await put(server, b"a", 10, KEPT_REVISIONS + 10)
            await Checks(server).check()

            assert server.store.compact_revision == -1

    run(scenario())


@pytest.mark.parametrize(
    ("size", "count", "is_compacted", "advice"),
    [
        (1_000_000, 5, False, "last 1000 revisions, which are kept, fill it: run `etcdctl compaction 6`"),
        (5_000, KEPT_REVISIONS + 2, False, "last 1000 revisions, which are kept, fill it"),
        (1_000_000, 5, True, "there is no history left to remove: delete keys"),
    ],
)
def test_the_log_says_once_what_fills_the_store(tmp_path, size, count, is_compacted, advice):
    lines = Lines()

    async def scenario() -> None:
        async with running_server(tmp_path, **SETTINGS) as (server, _):
            server.upkeep._space._log = logger_with(lines)
            checks = Checks(server)
            if is_compacted:
                for number in range(count):
                    await put(server, b"%d" % number, size, 1)
                await server.service.call(kinds.COMPACTION, CompactionRequest(revision=server.store.current_revision))
            else:
                await put(server, b"a", size, count)
            for _ in range(3):
                await checks.check()
                if count > KEPT_REVISIONS:  # so there is a little to compact at each check
                    await put(server, b"a", size, 1)

    run(scenario())
    [warning] = [line["msg"] for line in lines.lines if line["level"] == "warn"]
    assert advice in warning
