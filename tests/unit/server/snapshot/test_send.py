"""Sending a snapshot to a follower: file and message of one moment, no process left over, the log kept meanwhile."""

import asyncio
import resource
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message
from etcdkit.raft.constants import MSG_APP_RESP
from etcdkit.server.snapshot.send import CATCH_UP_SECONDS, RETRY_SECONDS
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.maintenance_rules import AT_ONCE_MAX, Task
from etcdkit.storage.schema import buckets
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk, open_member
from tests.support.storage.stored import read_consistent_index
from tests.unit.server.snapshot.sending import FOLLOWER, HeldNetwork, Leader

pytestmark = pytest.mark.slow

SENDS_AT_ONCE_MAX = AT_ONCE_MAX[Task.FOLLOWER_SNAPSHOT]


@asynccontextmanager
async def open_leader(directory: Path, **settings: Any) -> AsyncIterator[Leader]:
    async with open_member(directory, network_type=HeldNetwork, **settings) as member:
        await member.elect()
        await member.put(3)
        member.raft.propose_conf_change(add_change(FOLLOWER))
        member.raft_loop.schedule()
        await until(lambda: member.membership.find_member(FOLLOWER.id) is not None)
        leader = Leader(member)
        try:
            yield leader
        finally:
            for task in leader.tasks:
                task.cancel()
            await asyncio.gather(*leader.tasks, return_exceptions=True)


def attributes_path(member: MemberOnDisk) -> str:
    return f"/0/members/{member.member_id:x}/attributes"


def put_both(member: MemberOnDisk, number: int) -> None:
    """One entry of the v2 store, and one of the database."""
    attributes = Member(id=member.member_id, peer_urls=(), name=str(number)).attributes_json()
    data = RequestV2("PUT", attributes_path(member), attributes).encode(member.request_ids.next_id())
    member.raft_loop.propose(Entry(0, 0, ENTRY_NORMAL, data))
    member.propose(kinds.PUT, rpc_pb2.PutRequest(key=b"number", value=b"%d" % number))


def expected_at(member: MemberOnDisk, index: int) -> tuple[str, int]:
    """What the entries up to `index` make: the v2 store's number, and how many revisions the database has."""
    storage = member.raft_storage
    entries = storage.entries(storage.first_index(), index + 1)
    number, puts = "", 0
    for entry in entries:
        if entry.type == ENTRY_NORMAL and entry.data:
            proposal = decode_entry_data(entry.data)
            if proposal.kind == kinds.V2:
                number = proposal.request.Val.decode()
            elif proposal.kind == kinds.PUT:
                puts += 1
    return number, puts


def test_message_and_file_are_of_the_same_entry_during_writes(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            member = leader.member
            for number in range(5):
                put_both(member, number)
            await member.wait_quiet()
            leader.begin()
            number = 5
            while not leader.network.carried:
                put_both(member, number)
                number += 1
                await asyncio.sleep(0)
            ((message, export),) = leader.network.carried
            path = tmp_path / "carried.db"
            path.write_bytes(await export.read(export.size))
            await member.wait_quiet()

            snapshot = message.snapshot
            assert snapshot is not None and 1 < snapshot.index < member.raft.applied_index, "writes went on"
            assert read_consistent_index(path) == snapshot.index
            assert snapshot.term == member.raft_storage.term(snapshot.index)
            assert snapshot.conf_state == member.raft.conf_state and snapshot.conf_state.learners == [FOLLOWER.id]
            v2store = V2Store()
            v2store.recovery(snapshot.data)
            with BoltReader(path) as reader:
                puts = sum(len(items) for items in reader.iterate(buckets.NAMES[buckets.KEY]))
            found = (v2store.get(attributes_path(member)).node.value, puts)
            assert found == expected_at(member, snapshot.index)

    run(scenario())


def test_the_export_is_closed_once_the_follower_has_it(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            for count, ok in ((1, True), (2, False)):
                task = leader.begin()
                await leader.wait_carried(count)
                stream = leader.network.carried[-1][1].job.stream
                assert stream.fileno() > 0 and leader.sender.in_flight == 1
                leader.network.done[-1](ok)
                leader.network.done[-1](ok)  # a second call is ignored
                await task
                assert (stream.fileno(), leader.sender.in_flight) == (-1, 0)
            assert leader.failed == [], "the transport itself reports a failed transfer to raft"

    run(scenario())


def test_a_cancelled_send_leaves_no_process(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            exporting = leader.begin()
            await until(leader.children)
            exporting.cancel()
            await asyncio.gather(exporting, return_exceptions=True)
            await leader.member.wait_jobs_over()
            assert (leader.children(), leader.sender.in_flight) == ([], 0)

            carried = leader.begin()
            await leader.wait_carried(1)
            carried.cancel()
            await asyncio.gather(carried, return_exceptions=True)
            await leader.member.wait_jobs_over()
            assert (leader.children(), leader.sender.in_flight) == ([], 0)
            leader.network.done[0](True)  # it comes too late
            await leader.member.put(1)
            leader.member.backend.flush()
            assert leader.member.backend.committed_index == leader.member.raft.applied_index, "commits are free again"

    run(scenario())


def test_a_failed_export_is_reported_to_raft(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
            try:
                await leader.sender.send(leader.message())
            finally:
                resource.setrlimit(resource.RLIMIT_NOFILE, limits)
            assert (leader.failed, leader.sender.in_flight) == ([FOLLOWER.id], 0)

            task = leader.begin()
            await until(leader.children)
            leader.children()[0].kill()
            await asyncio.gather(task, return_exceptions=True)
            assert leader.failed == [FOLLOWER.id] * 2
            assert leader.network.carried == [] and not leader.member.raft_loop.has_failed

    run(scenario())


def test_the_number_of_snapshots_sent_at_once_is_limited(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            for _ in range(SENDS_AT_ONCE_MAX + 1):
                leader.begin()
            await leader.wait_carried(SENDS_AT_ONCE_MAX)
            for _ in range(100):
                await asyncio.sleep(0)
                leader.member.backend.poll(leader.member.loop.time())
            assert len(leader.network.carried) == SENDS_AT_ONCE_MAX
            assert leader.sender.in_flight == SENDS_AT_ONCE_MAX + 1

            leader.network.done[0](True)
            await leader.wait_carried(SENDS_AT_ONCE_MAX + 1)
            assert leader.sender.in_flight == SENDS_AT_ONCE_MAX

    run(scenario())


def test_the_log_is_kept_until_the_follower_has_installed_the_snapshot(tmp_path: Path) -> None:
    """The follower needs the entries after it."""

    async def scenario() -> None:
        async with open_leader(tmp_path, snapshot_count=10, snapshot_catchup_entries=3) as leader:
            member, storage = leader.member, leader.member.raft_storage

            async def take_snapshot() -> None:
                before = storage.snapshot().index
                await member.put(11)
                while storage.snapshot().index == before:
                    member.raft_loop.schedule()  # a snapshot continues with each turn
                    await asyncio.sleep(0)

            member.snapshots.send(leader.message())
            await leader.wait_carried(1)
            await take_snapshot()
            assert storage.first_index() == 1

            leader.network.done[0](True)
            await until(lambda: member.snapshots._sender.in_flight == 0)
            leader.network.is_connected = False
            await take_snapshot()
            assert storage.first_index() == 1

            leader.network.is_connected = True
            await member.put(11)
            acknowledged = member.raft.last_index
            member.raft_loop.receive(
                Message(MSG_APP_RESP, member.member_id, FOLLOWER.id, member.raft.term, index=acknowledged)
            )
            assert not member.snapshots._sender.is_log_needed(acknowledged)
            assert member.snapshots._sender.is_log_needed(acknowledged + 1)

            leader.network.is_connected = False
            await take_snapshot()
            assert storage.first_index() > 1

    run(scenario())


def test_the_log_is_not_kept_for_ever_for_a_follower_that_does_not_catch_up(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            task = leader.begin()
            await leader.wait_carried(1)
            leader.network.done[0](True)
            await task

            leader.now = CATCH_UP_SECONDS
            assert leader.sender.is_copying(), "the size of the file gives more time"
            leader.now += 1
            leader.sender.forget_caught_up(0)
            assert leader.sender.is_log_needed(1), "a starved follower must not start over"
            leader.now *= 20
            assert not leader.sender.is_log_needed(1)

    run(scenario())


def test_after_the_installation_the_log_is_kept_until_the_follower_has_caught_up(tmp_path):
    async def scenario():
        async with open_leader(tmp_path) as leader:
            member, sender = leader.member, leader.sender
            task = leader.begin()
            await leader.wait_carried(1)
            leader.network.done[0](True)
            await task
            index = member.raft.last_index
            member.raft_loop.receive(
                Message(MSG_APP_RESP, member.member_id, FOLLOWER.id, member.raft.term, index=index)
            )
            await member.put(11)
            leader.now = 1000 * CATCH_UP_SECONDS

            sender.forget_caught_up(5)
            assert sender.is_log_needed(index + 1)
            sender.forget_caught_up(20)
            assert not sender.is_log_needed(index + 1)

    run(scenario())


@pytest.mark.parametrize("end", ["installed", "time is over"])
def test_the_copying_lasts_until_the_follower_has_installed_the_snapshot(tmp_path: Path, end: str) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            member, sender = leader.member, leader.sender
            assert not sender.is_copying()
            task = leader.begin()
            await leader.wait_carried(1)
            assert sender.is_copying()
            leader.network.done[0](True)
            await task
            assert sender.is_copying()

            if end == "installed":
                index = member.raft.last_index
                member.raft_loop.receive(
                    Message(MSG_APP_RESP, member.member_id, FOLLOWER.id, member.raft.term, index=index)
                )
            else:
                leader.now = CATCH_UP_SECONDS + 1
            assert not sender.is_copying()

    run(scenario())


def test_the_export_runs_no_module_of_the_working_directory(tmp_path, monkeypatch):
    for name in ("random", "lmdb"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('a script of the user')")
    monkeypatch.chdir(tmp_path)

    async def scenario():
        async with open_leader(tmp_path / "member") as leader:
            leader.begin()
            await until(lambda: leader.network.carried or leader.failed)
            assert leader.failed == []

    run(scenario())


def test_a_follower_that_refuses_again_and_again_gets_pauses(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pauses, sleep = [], asyncio.sleep

    async def record(seconds: float) -> None:
        if seconds and asyncio.current_task().get_coro().__name__ == "send" and seconds in RETRY_SECONDS:
            pauses.append(seconds)
        else:
            await sleep(seconds)

    async def scenario() -> None:
        async with open_leader(tmp_path) as leader:
            monkeypatch.setattr(asyncio, "sleep", record)
            for count, is_taken in enumerate([False, False, False, True, False], 1):
                sending = leader.begin()
                await leader.wait_carried(count)
                leader.network.done[-1](is_taken)
                await sending

    run(scenario())
    assert pauses == [1.0, 2.0]


def test_the_log_continues_after_the_exported_index_and_not_after_that_of_raft(tmp_path):
    """The older entries may be compacted by then, and raft would send one more snapshot."""

    async def scenario():
        async with open_leader(tmp_path) as leader:
            raft = leader.member.raft
            raft._raft.tracker.progress[FOLLOWER.id].become_snapshot(1)
            leader.begin()
            await leader.wait_carried(1)
            raft.report_snapshot(FOLLOWER.id, True)
            assert raft.status().progress[FOLLOWER.id].next == leader.network.carried[0][0].snapshot.index + 1

    run(scenario())
