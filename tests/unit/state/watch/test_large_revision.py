"""Large revisions in the shipped server: their events take many steps, and arrive as if they had taken one."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.pb.rpc_pb2 import CompactionRequest, DeleteRangeRequest, PutRequest, WatchCreateRequest, WatchResponse
from etcdkit.state.request import proposal as kinds
from etcdkit.state.watch import delivery
from etcdkit.state.watch.large_revision import STEP_EVENTS
from tests.support.event_loop import run
from tests.support.server.member_on_disk import MemberOnDisk, open_member

KEYS = 2500


async def take_events(member: MemberOnDisk) -> tuple[list[WatchResponse], int]:
    """Step the watchers as the API does, until all is quiet; return their responses, and the number of steps."""
    responses: list[WatchResponse] = []
    steps = 0
    while member.watches.has_work or not member.raft_loop.is_quiet:
        await asyncio.sleep(0)
        steps += member.watches.has_work
        member.watches.sync_step()
        for _, items in member.watches.take_output():
            for item in items:
                responses += map(WatchResponse.FromString, [item] if isinstance(item, bytes) else item.messages())
    return [response for response in responses if not response.created], steps


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["up to date", "blocked", "late"])
@pytest.mark.parametrize("bytes_max", [delivery.JOINED_BYTES_MAX, 0])
def test_each_watcher_gets_one_response_after_many_steps(
    tmp_path: Path, kind: str, bytes_max: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(delivery, "JOINED_BYTES_MAX", bytes_max)

    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            await member.put(KEYS)
            stream = member.watches.open_stream()
            member.propose(kinds.DELETE_RANGE, DeleteRangeRequest(key=b"k", range_end=b"l"))
            if kind == "late":
                await member.wait_quiet()
            for end in (b"l", b"m"):
                member.watches.create(stream, WatchCreateRequest(key=b"k", range_end=end, start_revision=KEYS + 2))
            if kind == "blocked":
                member.watches.block(stream)
                await member.wait_quiet()
                member.watches.unblock(stream)

            responses, steps = await take_events(member)

            keys = sorted(b"k%d" % number for number in range(KEYS))
            assert [[event.kv.key for event in response.events] for response in responses] == [keys, keys]
            assert {response.watch_id for response in responses} == {0, 1}
            assert steps >= 2 * KEYS // STEP_EVENTS

    run(scenario())


def test_deletions_and_a_compaction_in_a_row_cost_a_watcher_nothing(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            await member.put(KEYS)
            request = WatchCreateRequest(key=b"k", range_end=b"\0", prev_kv=True)
            member.watches.create(member.watches.open_stream(), request)
            member.propose(kinds.DELETE_RANGE, DeleteRangeRequest(key=b"k", range_end=b"k2"))
            member.propose(kinds.PUT, PutRequest(key=b"k2", value=b"v"))
            member.propose(kinds.DELETE_RANGE, DeleteRangeRequest(key=b"k", range_end=b"l"))
            member.propose(kinds.COMPACTION, CompactionRequest(revision=KEYS + 4))

            responses, _ = await take_events(member)

            assert [e.prev_kv.value for response in responses for e in response.events] == [b"v"] * (KEYS + 1)
            assert member.store.compact_revision == KEYS + 4

    run(scenario())


def test_a_compaction_waits_for_a_watcher_whose_response_is_postponed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(delivery, "JOINED_BYTES_MAX", 0)

    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            await member.put(KEYS)
            stream = member.watches.open_stream()
            for end in (b"l", b"m", b"n"):
                member.watches.create(stream, WatchCreateRequest(key=b"k", range_end=end, prev_kv=True))
            member.propose(kinds.DELETE_RANGE, DeleteRangeRequest(key=b"k", range_end=b"l"))
            member.propose(kinds.PUT, PutRequest(key=b"x"))
            member.propose(kinds.COMPACTION, CompactionRequest(revision=KEYS + 3))

            responses, _ = await take_events(member)

            assert [[e.prev_kv.value for e in response.events] for response in responses] == [[b"v"] * KEYS] * 3
            member.watches.tick(0.0)
            await member.upkeep.compactions.wait_finished()
            assert member.store.counters.compacted_keys == 2 * KEYS

    run(scenario())
