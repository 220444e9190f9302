"""The raft loop with a second member: the order of writes, messages and results."""

import asyncio
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import (
    MESSAGE_NAMES,
    MSG_APP,
    MSG_APP_RESP,
    MSG_HEARTBEAT_RESP,
    MSG_PRE_VOTE_RESP,
    MSG_VOTE_RESP,
)
from etcdkit.server.consensus.outbox import ENTRIES_PER_TURN
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk
from tests.unit.server.loop_recorder import (
    LoopRecorder,
    forget_events,
    open_recorded,
    propose,
    put_entry,
)


class NetworkInEvents:
    """Records in the WAL's events when messages were sent."""

    def __init__(self, member: MemberOnDisk) -> None:
        self._events = member.wal.events

    def send(self, messages: list[Message], /) -> None:
        names = [MESSAGE_NAMES[message.type] + " with entries" * bool(message.entries) for message in messages]
        self._events.append("sent " + ", ".join(names))


OTHER = 7


def open_with_other(directory: Path) -> AbstractAsyncContextManager[tuple[MemberOnDisk, LoopRecorder]]:
    """Open a member; `add_other` adds a second voter, whose messages the test makes."""
    return open_recorded(directory, make_network=NetworkInEvents, stopwatch=lambda: 0.0)


async def add_other(member: MemberOnDisk) -> None:
    """Let another voter into raft's configuration."""
    await until(lambda: member.raft.applied_index == member.raft.last_index)
    member.raft.apply_conf_change(
        raft_pb2.ConfChangeV2(changes=[raft_pb2.ConfChangeSingle(type=raft_pb2.ConfChangeAddNode, node_id=OTHER)])
    )


async def lead_other(member: MemberOnDisk) -> int:
    """Add the other voter, and win an election against it; return the term."""
    await add_other(member)
    me = member.member_id
    member.raft_loop.campaign_when_applied()
    await until(lambda: any("MsgPreVote" in event for event in member.wal.events))
    term = member.raft.term + 1
    member.raft_loop.receive(Message(MSG_PRE_VOTE_RESP, me, OTHER, term))
    await member.wait_quiet()
    member.raft_loop.receive(Message(MSG_VOTE_RESP, me, OTHER, term))
    await member.wait_quiet()
    member.raft_loop.receive(Message(MSG_APP_RESP, me, OTHER, term, index=member.raft.last_index))
    await member.wait_quiet()
    return term


def test_a_durable_response_is_sent_before_earlier_entries_are_applied(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_with_other(tmp_path) as (member, recorder):
            await add_other(member)
            me, last = member.member_id, member.raft.last_index
            data = put_entry(member, b"k").data
            terms = Message(MSG_APP, me, OTHER, 5, member.raft.term, last, [Entry(5, last + 1)], last)
            member.raft_loop.receive(terms)
            await member.wait_quiet()
            forget_events(member)
            member.raft_loop.receive(
                Message(MSG_APP, me, OTHER, 5, 5, last + 1, [Entry(5, last + 2, data=data)], last + 1)
            )
            await member.wait_quiet()

            assert [event.split()[0] for event in member.wal.events] == ["persisted", "sent", "told"]
            assert member.wal.events[1] == "sent MsgAppResp"

    run(scenario())


def test_a_new_commit_index_alone_causes_no_write_and_no_message(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_with_other(tmp_path) as (member, recorder):
            await add_other(member)
            me, last = member.member_id, member.raft.last_index
            member.raft_loop.receive(Message(MSG_APP, me, OTHER, 5, member.raft.term, last, [Entry(5, last + 1)], last))
            await member.wait_quiet()
            forget_events(member)
            member.raft_loop.receive(Message(MSG_APP, me, OTHER, 5, 5, last + 1, [], last + 1))
            await member.wait_quiet()

            assert member.wal.events == ["told 1"]
            assert member.raft.applied_index == last + 1

    run(scenario())


@pytest.mark.parametrize("kind", [MSG_APP_RESP, MSG_HEARTBEAT_RESP])
def test_an_acknowledgement_starts_a_turn_only_if_it_changes_something(tmp_path, kind):
    async def scenario():
        async with open_with_other(tmp_path) as (member, recorder):
            me, term = member.member_id, await lead_other(member)
            member.raft_loop.receive(Message(kind, me, OTHER, term, index=member.raft.last_index))
            assert member.raft_loop.is_quiet

            member.raft_loop.receive(Message(kind, me, OTHER, term + 1))
            await until(lambda: recorder.leaders[-1] == (0, False))

    run(scenario())


@pytest.mark.parametrize("count", [1, 5])
def test_peers_learn_of_a_small_commit_after_the_client(tmp_path: Path, count: int) -> None:
    async def scenario() -> None:
        async with open_with_other(tmp_path) as (member, recorder):
            me, term = member.member_id, await lead_other(member)
            propose(member, count)
            await until(lambda: member.raft_loop.is_quiet)
            forget_events(member)
            member.raft_loop.receive(Message(MSG_APP_RESP, me, OTHER, term, index=member.raft.last_index))
            await until(lambda: len(member.wal.events) == 2)

            told, sent = f"told {count}", "sent MsgApp"
            assert member.wal.events == ([told, sent] if count == 1 else [sent, told])

    run(scenario())


@pytest.mark.parametrize(("pause_seconds", "is_sent"), [(0.001, False), (0.1, True)])
def test_a_commit_index_waits_for_the_next_append_only_while_writes_follow_each_other(tmp_path, pause_seconds, is_sent):
    now = [0.0]

    async def scenario():
        async with open_recorded(tmp_path, make_network=NetworkInEvents, stopwatch=lambda: now[0]) as (member, _):
            me, term = member.member_id, await lead_other(member)
            for _ in range(2):
                now[0] += pause_seconds
                propose(member, 1)
                await member.wait_quiet()
                forget_events(member)
                member.raft_loop.receive(Message(MSG_APP_RESP, me, OTHER, term, index=member.raft.last_index))
                await asyncio.sleep(0)  # for one turn

            assert member.wal.events == ["told 1", "sent MsgApp"][: 1 + is_sent]
            await until(lambda: member.wal.events == ["told 1", "sent MsgApp"])

    run(scenario())


def test_a_turn_that_only_replicates_has_no_end_unless_one_was_asked_for(tmp_path):
    async def scenario():
        async with open_with_other(tmp_path) as (member, recorder):
            me, term = member.member_id, await lead_other(member)
            recorder.turns.clear()
            propose(member, 1)
            await member.wait_quiet()
            assert recorder.turns == []

            propose(member, 1)
            member.raft_loop.schedule()
            await member.wait_quiet()
            assert recorder.turns == [member.raft.last_index - 2]

            member.raft_loop.receive(Message(MSG_APP_RESP, me, OTHER, term, index=member.raft.last_index))
            await member.wait_quiet()
            assert recorder.turns[1:] == [member.raft.last_index]

    run(scenario())


def test_a_long_backlog_is_sent_in_several_turns(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_with_other(tmp_path) as (member, _):
            term, last = await lead_other(member), member.raft.last_index
            # Three appends of 1 MiB, each with more entries than a turn may send. Raft sends the first one at once.
            for _ in range(3 * ENTRIES_PER_TURN):
                member.raft_loop.propose(put_entry(member, bytes(300)))
            await member.wait_quiet()
            forget_events(member)
            member.raft_loop.receive(Message(MSG_APP_RESP, member.member_id, OTHER, term, index=last + 1))
            await until(lambda: "".join(member.wal.events).count("with entries") == 2)

            assert [event for event in member.wal.events if "sent" in event] == ["sent MsgApp with entries"] * 2

    run(scenario())


def test_a_leader_that_removed_itself_does_not_count_as_the_only_member(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, _):
            await member.elect()
            for kind, member_id in (
                (raft_pb2.ConfChangeAddNode, OTHER),
                (raft_pb2.ConfChangeRemoveNode, member.raft.id),
            ):
                change = raft_pb2.ConfChangeSingle(type=kind, node_id=member_id)
                member.raft.apply_conf_change(raft_pb2.ConfChangeV2(changes=[change]))

            assert member.raft.conf_state.voters == [OTHER] and member.raft.is_leader
            assert not member.raft.is_alone

    run(scenario())


def test_a_removed_leader_refuses_proposals(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_with_other(tmp_path) as (member, recorder):
            await member.elect()
            await add_other(member)
            change = raft_pb2.ConfChangeSingle(type=raft_pb2.ConfChangeRemoveNode, node_id=member.raft.id)
            member.raft.apply_conf_change(raft_pb2.ConfChangeV2(changes=[change]))
            assert member.raft.is_leader
            propose(member, 2)
            await member.wait_quiet()

            assert recorder.values == [EtcdError("raft proposal dropped")] * 2

    run(scenario())
