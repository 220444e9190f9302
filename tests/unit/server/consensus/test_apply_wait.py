"""Waiting for what is committed to be applied."""

import asyncio

import pytest

from etcdkit.base.errors import TimeoutWaitAppliedIndex
from etcdkit.server.consensus.apply_wait import ApplyWait
from tests.support.event_loop import run
from tests.unit.server.raft_double import RaftDouble


def test_without_unapplied_entries_nothing_waits() -> None:
    async def scenario() -> None:
        apply_wait = ApplyWait(RaftDouble(), seconds_max=0.0)
        assert apply_wait.is_done
        await apply_wait.wait()

    run(scenario())


def test_each_request_waits_for_what_was_committed_before_it() -> None:
    async def scenario() -> None:
        raft = RaftDouble(committed_index=5, applied_index=5)
        apply_wait = ApplyWait(raft)
        raft.committed_index = 7
        early = asyncio.ensure_future(apply_wait.wait())
        await asyncio.sleep(0)
        raft.committed_index = 9
        late = asyncio.ensure_future(apply_wait.wait())
        await asyncio.sleep(0)
        apply_wait.advance(6)
        await asyncio.sleep(0)
        assert not early.done()
        apply_wait.advance(8)
        await early
        assert not late.done()
        apply_wait.advance(9)
        await late

    run(scenario())


def test_a_wait_ends_after_its_time_limit() -> None:
    async def scenario() -> None:
        raft = RaftDouble(committed_index=5, applied_index=5)
        raft.committed_index = 7
        apply_wait = ApplyWait(raft, seconds_max=0.01)
        with pytest.raises(TimeoutWaitAppliedIndex):
            await apply_wait.wait()
        apply_wait.advance(6)

        assert not apply_wait._waiting, "the request that gave up is removed"

    run(scenario())
