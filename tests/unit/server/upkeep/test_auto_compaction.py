"""Automatic compaction on a real member: one proposal at a time, and only on the leader."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from etcdkit.base.log import silent_logger
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.rpc_pb2 import CompactionRequest, PutRequest
from etcdkit.server.upkeep.auto_compaction import AutoCompaction
from etcdkit.server.upkeep.compaction_policy import RevisionCompactor
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk, open_member

KEPT_REVISIONS = 3
INTERVAL = 300.0


class Fixture:
    def __init__(self, member: MemberOnDisk) -> None:
        self.member = member
        self.service = member.service
        self.failures: list[BaseException] = []
        self.tasks = TaskOwner(self.failures.append)
        self.auto = AutoCompaction(RevisionCompactor(KEPT_REVISIONS, 0.0), self.service, self.tasks, silent_logger())

    async def put(self, count: int) -> None:
        for _ in range(count):
            await self.service.call(kinds.PUT, PutRequest(key=b"a"))

    async def tick(self, now: float) -> int:
        """Let it look at the time; return the compacted revision afterwards."""
        self.auto.tick(now, self.member.store.current_revision)
        await until(lambda: not self.auto._is_busy)
        return self.member.store.compact_revision


@asynccontextmanager
async def open_fixture(directory: Path) -> AsyncIterator[Fixture]:
    async with open_member(directory) as member:
        await member.elect()
        fixture = Fixture(member)
        yield fixture
        await fixture.tasks.close()
        assert fixture.failures == []


def test_history_is_compacted_when_its_time_has_come(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.put(9)
            assert await fixture.tick(INTERVAL - 1) == -1
            assert await fixture.tick(INTERVAL) == 10 - KEPT_REVISIONS
            await fixture.put(1)
            assert await fixture.tick(INTERVAL + 1) == 7
            assert await fixture.tick(2 * INTERVAL) == 8

    run(scenario())


def test_only_the_leader_proposes(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.put(9)
            fixture.auto.set_leading(False)
            assert await fixture.tick(INTERVAL) == -1
            fixture.auto.set_leading(True)
            assert await fixture.tick(2 * INTERVAL) == 7

    run(scenario())


def test_one_proposal_at_a_time(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.put(9)
            for number in range(1, 4):
                fixture.auto.tick(number * INTERVAL, 10 + number)
            assert len(fixture.tasks._tasks) == 1
            assert await fixture.tick(0.0) == 11 - KEPT_REVISIONS, "the first"

    run(scenario())


def test_a_revision_that_is_compacted_already_counts_as_done(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.put(9)
            await fixture.service.call(kinds.COMPACTION, CompactionRequest(revision=9))
            log_end = fixture.member.raft.last_index
            assert await fixture.tick(INTERVAL) == 9
            assert fixture.member.raft.last_index == log_end + 1
            assert await fixture.tick(2 * INTERVAL) == 9
            assert fixture.member.raft.last_index == log_end + 1, "not asked for again"

    run(scenario())


def test_a_failed_compaction_is_proposed_again(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.put(9)
            fixture.service._responses.is_stopped = True
            assert await fixture.tick(INTERVAL) == -1
            fixture.service._responses.is_stopped = False
            assert await fixture.tick(2 * INTERVAL) == 7

    run(scenario())
