"""The raft loop on a real disk: results are reported in order, and never after a failure."""

import contextlib
import itertools
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message
from etcdkit.pb.rpc_pb2 import PutRequest, RangeRequest, RequestOp, TxnRequest
from etcdkit.raft.constants import MSG_APP
from etcdkit.server.consensus.inline_sync import InlineSync
from etcdkit.server.consensus.loop import CONGESTION_POLL_SECONDS, RaftLoop
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.txn_plan import read_request
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema.buckets import Bucket
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk, open_member
from tests.unit.server.loop_recorder import (
    MANY,
    LoopRecorder,
    held_up,
    open_recorded,
    propose,
    put_entry,
)


def put_of(key: bytes) -> RequestOp:
    return RequestOp(request_put=PutRequest(key=key, value=b"v"))


def txn_entry(member: MemberOnDisk, *keys: bytes) -> Entry:
    request = TxnRequest(success=[put_of(key) for key in keys])
    entry = member.make_entry(kinds.TXN, request)
    assert isinstance(entry.request, Proposal)
    entry.request.request = read_request(request)
    return entry


def test_the_only_member_is_elected_and_applies_its_first_entries(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()

            assert recorder.leaders == [(member.member_id, True)]
            assert [member.name for member in member.membership.get_members()] == ["default"]
            assert recorder.values == [] and recorder.failures == []

    run(scenario())


def test_a_failure_before_the_start_is_raised_by_the_start(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False) as member:
            member.raft_loop.fail(StorageError("broken"))
            with pytest.raises(StorageError, match="broken"):
                member.raft_loop.start(member.service, member.reads, member)

    run(scenario())


def test_results_are_reported_in_log_order(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            for size in (1, 4, 2, 9):
                propose(member, size)
                await until(lambda: not member.raft_loop._is_scheduled)
            await member.wait_quiet()

            revisions = [result.revision for result in recorder.values if isinstance(result, Answer)]
            assert revisions == list(range(2, 18))

    run(scenario())


@pytest.mark.parametrize("count", [1, MANY])
def test_a_failed_write_stops_the_member_and_is_reported_once(tmp_path: Path, count: int) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            applied = member.raft.applied_index
            member.wal.failing = True
            propose(member, count)
            await until(lambda: bool(recorder.failures))
            member.raft_loop.fail(RuntimeError("a second one"))
            turns = len(recorder.turns)
            propose(member, 1)
            member.raft_loop.tick()
            member.raft_loop.schedule()
            await until(lambda: member.disk.is_idle)

            assert [type(error) for error in recorder.failures] == [OSError]
            assert recorder.values == [] and len(recorder.turns) == turns
            assert member.raft_loop.has_failed
            assert member.raft.applied_index == applied
            # A member alone had applied the single one, for itself: nothing of it gets to disk or to anybody.
            assert member.store.current_revision == (2 if count == 1 else 1)
            with pytest.raises(StorageError):
                member.backend.flush()

    run(scenario())


def test_proposals_behind_a_failed_write_get_no_result(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            with held_up(member):
                propose(member, MANY)
                await until(lambda: not member.disk.is_idle)
                propose(member, MANY)
                member.wal.failing = True
            await until(lambda: bool(recorder.failures))
            member.wal.failing = False
            await until(lambda: member.disk.is_idle)

            assert recorder.values == [] and len(recorder.failures) == 1

    run(scenario())


def test_an_exception_in_apply_stops_the_member(tmp_path: Path) -> None:
    """An entry that cannot be decoded: if it were skipped, members would have different data."""

    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            member.raft_loop.propose(Entry(0, 0, ENTRY_NORMAL, b"\xff\xff\xff"))
            await until(lambda: bool(recorder.failures))

            assert [type(error) for error in recorder.failures] == [InvariantError]
            assert recorder.values == []

    run(scenario())


def test_an_exception_in_a_guarded_callback_stops_the_member(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            ran: list[str] = []

            def broken() -> None:
                ran.append("broken")
                raise InvariantError("ours")

            member.raft_loop.guard(broken)
            member.raft_loop.guard(lambda: ran.append("later"))

            assert ran == ["broken"]
            assert [str(error) for error in recorder.failures] == ["ours"]

    run(scenario())


def test_a_congested_backend_pauses_apply_until_it_is_free(tmp_path: Path, monkeypatch: Any) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            looks: list[bool] = []
            is_congested = [True]

            def congested() -> bool:
                looks.append(is_congested[0])
                return is_congested[0]

            monkeypatch.setattr(type(member.backend), "is_congested", lambda _: congested())
            propose(member, 1)
            propose(member, 1)
            await until(lambda: len(looks) >= 3)
            assert recorder.values == [] and not member.raft_loop.is_quiet
            assert member.raft.committed_index > member.raft.applied_index
            is_congested[0] = False
            await member.wait_quiet()

            assert len(recorder.values) == 2
            assert member.raft.committed_index == member.raft.applied_index

    assert CONGESTION_POLL_SECONDS < 0.1
    run(scenario())


def test_entries_after_a_long_transaction_wait_for_it(tmp_path: Path) -> None:
    """It gets one slice per turn, so that reads are answered in between."""

    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: 0.0) as (member, recorder):
            await member.elect()
            member.raft_loop.propose(txn_entry(member, *[b"%04d" % number for number in range(500)]))
            await member.wait_quiet()
            applied, turns = member.raft.applied_index, len(recorder.turns)
            everything = RequestOp(request_range=RangeRequest(key=b"0", range_end=b"1", sort_target=RangeRequest.VALUE))
            different = [RequestOp(request_range=RangeRequest(key=b"%04d" % at, range_end=b"1")) for at in range(9)]
            long = TxnRequest(success=[everything, *different, put_of(b"long")])
            member.raft_loop.propose(put_entry(member, b"before"))
            # As a client: the reads of a transaction are skipped if no client waits for them.
            member.service.submit(1, kinds.TXN, read_request(long), long.SerializeToString())
            member.raft_loop.propose(put_entry(member, b"behind"))
            await member.wait_quiet()

            assert recorder.batches[-2:] == [1, 2]
            assert [result.revision for result in recorder.values if isinstance(result, Answer)] == [2, 3, 4, 5]
            seen = recorder.turns[turns:]
            assert seen.count(applied + 1) > 3 and seen[-1] == applied + 3
            assert applied + 2 not in seen, "later entries are applied in the same turn as its last slice"
            assert member.raft.status().applied == applied + 3

    run(scenario())


def test_the_committed_index_includes_entries_that_raft_has_not_returned_yet(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Raft returns a megabyte at a time, but requests are refused by the number of all unapplied entries."""

    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, _):
            await member.elect()
            applied = member.raft.applied_index
            with monkeypatch.context() as patch:
                patch.setattr(type(member.backend), "is_congested", lambda _: True)
                for number in range(4):
                    member.raft_loop.propose(put_entry(member, b"k%d" % number, bytes(600_000)))
                await until(lambda: member.raft.last_index == applied + 4)
                await until(lambda: not member.raft_loop._is_scheduled)

                assert member.raft.committed_index - member.raft.applied_index == 4
            await member.wait_quiet()
            assert member.raft.committed_index == member.raft.applied_index == applied + 4

    run(scenario())


def test_slow_entries_are_logged_with_their_result(tmp_path: Path) -> None:
    class Times:
        def __init__(self) -> None:
            self.noted: list[bool] = []
            self.told: list[tuple[int, str]] = []

        def note(self, is_good: bool, seconds: float, /) -> bool:
            self.noted.append(is_good)
            return not is_good

        def tell(self, entry: Entry, result: Any, seconds: float, /) -> None:
            self.told.append((len(entry.data), type(result).__name__))

    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False) as member:
            times = Times()
            raft_loop = RaftLoop(
                loop=member.loop,
                raft=member.raft,
                wal=member.wal,
                disk=member.disk,
                applier=member.state.applier,
                backend=member.backend,
                apply_times=times,
            )
            recorder = LoopRecorder(member)
            raft_loop.start(recorder, recorder, recorder)
            raft_loop.campaign_when_applied()
            await until(lambda: member.raft.is_leader and raft_loop.is_quiet)
            times.noted.clear()
            good, bad = put_entry(member, b"a"), member.make_entry(kinds.PUT, PutRequest(key=b"a", lease=77))
            for entry in (good, bad):
                raft_loop.propose(entry)
            await until(lambda: len(times.noted) == 2)
            assert times.noted == [True, False]
            assert times.told == [(len(bad.data), "LeaseNotFound")], "its bytes are needed for the log line"

    run(scenario())


def test_the_parts_of_a_long_turn_are_reported(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False) as member:
            seconds = [0.0]

            def stopwatch() -> float:
                return seconds[0]

            class Slow(LoopRecorder):
                def after_turn(self, applied_index: int) -> bool:
                    seconds[0] += 0.021
                    return False

            raft_loop = RaftLoop(
                loop=member.loop,
                raft=member.raft,
                wal=member.wal,
                disk=member.disk,
                applier=member.state.applier,
                backend=member.backend,
                stopwatch=stopwatch,
            )
            recorder = Slow(member)
            raft_loop.start(recorder, recorder, recorder)
            await until(lambda: bool(recorder.pauses))

            assert recorder.pauses[:4] == ["sync of the log", "apply", "answers and events", "commit to the store"]

    run(scenario())


def test_a_read_index_round_needs_a_leader_and_is_confirmed_by_its_context(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            recorder.contexts = [b"round-1"]
            member.raft_loop.schedule()
            await until(lambda: bool(recorder.turns))
            assert recorder.contexts == [b"round-1"]
            await member.elect()

            assert recorder.contexts == []
            assert recorder.confirmed == [(b"round-1", member.raft.committed_index)]

    run(scenario())


def test_a_restart_finds_all_reported_results(tmp_path: Path) -> None:
    async def first_life() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            propose(member, 7)
            await member.wait_quiet()
            assert len(recorder.values) == 7

    async def second_life() -> None:
        async with open_recorded(tmp_path) as (member, _):
            await member.elect()
            assert (member.store.current_revision, member.store.keys_total) == (8, 7)

    run(first_life())
    run(second_life())


def test_entries_that_the_backend_has_already_are_not_applied_twice(tmp_path: Path) -> None:
    """The log is replayed from its start; the store is further on."""

    async def life(revision: int, proposals: int) -> None:
        async with open_recorded(tmp_path) as (member, _):
            await member.elect()
            assert member.store.current_revision == revision
            for _ in range(proposals):
                propose(member, 1)
                await member.wait_quiet()
            assert member.store.current_revision == revision + proposals

    run(life(1, 3))
    run(life(4, 2))
    run(life(6, 0))


def test_a_half_applied_entry_leaves_nothing_on_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Not even if a compaction or the stop follows: the restart applies the whole entry, once."""

    async def broken_life() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            propose(member, 2)
            await member.wait_quiet()
            member.store.compact(2)
            write = Backend.put

            def break_off(backend: Backend, bucket: Bucket, key: bytes, value: bytes) -> None:
                if b"second" in value:
                    raise MemoryError
                write(backend, bucket, key, value)

            with monkeypatch.context() as patch:
                patch.setattr(Backend, "put", break_off)
                member.raft_loop.propose(txn_entry(member, b"first", b"second"))
                await until(lambda: bool(recorder.failures))
            with contextlib.suppress(StorageError):
                member.store.compact_step()

    async def next_life() -> None:
        async with open_recorded(tmp_path) as (member, _):
            assert member.store.get(b"first").body == b"", "half of the entry is on disk"
            await member.elect()

            assert member.store.current_revision == 4
            assert member.store.get(b"first").body and member.store.get(b"second").body

    run(broken_life())
    run(next_life())


def test_a_configuration_change_sets_the_applied_term(tmp_path: Path) -> None:
    """It is part of a snapshot's name: without it, the first snapshot of a new cluster would have term 0."""

    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await until(lambda: bool(recorder.turns) and member.raft.applied_index == 1)

            assert member.state.applier.term == 1

    run(scenario())


def test_an_interrupted_turn_stops_the_member(tmp_path: Path) -> None:
    """Control-C in the middle of apply: later entries must not be applied after half an entry."""

    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()

            def interrupt() -> None:
                raise KeyboardInterrupt

            with pytest.raises(KeyboardInterrupt):
                member.raft_loop.guard(interrupt)

            assert member.raft_loop.has_failed and len(recorder.failures) == 1

    run(scenario())


@pytest.mark.parametrize(
    ("size", "seconds", "ends"), [(2000, 0.002, {3, 6, 9, 10}), (1, 0.002, {10}), (1, 0.006, {4, 8, 10})]
)
def test_large_or_slow_proposals_are_spread_over_turns(
    tmp_path: Path, size: int, seconds: float, ends: set[int]
) -> None:
    ticks = itertools.count()

    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: next(ticks) * seconds) as (member, recorder):
            await member.elect()
            applied, turns = member.raft.applied_index, len(recorder.turns)
            for _ in range(10):
                member.raft_loop.propose(put_entry(member, b"k", bytes(size)))
            await member.wait_quiet()

            assert {index - applied for index in recorder.turns[turns:]} - {0} == ends
            assert [result.revision for result in recorder.values if isinstance(result, Answer)] == list(range(2, 12))

    run(scenario())


@pytest.mark.parametrize(
    "leave",
    [
        lambda raft_loop: raft_loop._respond([]),
        lambda raft_loop: raft_loop._synced_listener(),
        lambda raft_loop: (raft_loop._outbox.add([Message(MSG_APP, to=2)]), raft_loop._send()),
    ],
    ids=["a result", "the state", "a message"],
)
def test_the_member_stops_if_anything_would_leave_before_the_sync(tmp_path: Path, leave: Any) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            await until(lambda: member.raft_loop.is_quiet and member.disk.is_idle)
            member.raft_loop._writes._sync_here = InlineSync()  # however slow the disk was
            member.raft_loop._applier = SimpleNamespace(apply_entry=lambda entry: leave(member.raft_loop))
            propose(member, 1)
            await until(lambda: bool(recorder.failures))

            assert "would leave before the sync" in str(recorder.failures[0]) and recorder.values == []

    run(scenario())
