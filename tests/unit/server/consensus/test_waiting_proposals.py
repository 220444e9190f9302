"""Proposals that raft has not accepted yet: they wait for a leader, and can be withdrawn."""

from pathlib import Path

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import (
    MSG_HEARTBEAT,
    MSG_PROP,
)
from etcdkit.state.request.proposal import Proposal
from tests.support.event_loop import run, until
from tests.unit.server.loop_recorder import (
    MANY,
    held_up,
    open_recorded,
    propose,
    put_entry,
)


def test_a_proposal_without_a_leader_waits_for_one(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            propose(member, 2)
            await until(lambda: bool(recorder.turns) and not member.raft_loop._is_scheduled)
            assert recorder.values == [] and member.raft_loop.is_quiet, "a stop does not wait for it"
            await member.elect()

            assert len(recorder.values) == 2

    run(scenario())


def test_proposals_that_wait_for_a_leader_can_be_withdrawn(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            entries = [put_entry(member, b"k%d" % number) for number in range(3)]
            for entry in entries:
                member.raft_loop.propose(entry)
            ids = [entry.request.request_id for entry in entries if isinstance(entry.request, Proposal)]
            assert member.raft_loop.withdraw({ids[0], ids[2], 99}) == {ids[0], ids[2]}
            assert member.raft_loop.withdraw({ids[0]}) == set()
            await member.elect()
            await until(lambda: len(recorder.values) == 1)
            assert [request_id for request_id, _ in recorder.results if request_id] == [ids[1]]
            assert member.raft_loop.withdraw({ids[1]}) == set(), "it is in the log"

    run(scenario())


def test_a_proposal_as_leader_is_dropped_if_another_member_leads(tmp_path: Path) -> None:
    """etcd issue 15247: the disk hung, and another member was elected meanwhile."""

    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            log_end = member.raft.last_index
            member.raft_loop.propose_as_leader(put_entry(member, b"by the leader"))
            await member.wait_quiet()
            assert member.raft.last_index == log_end + 1

            with held_up(member):
                propose(member, MANY)
                await until(lambda: member.raft_loop._writes.is_writing)
                member.raft_loop.propose_as_leader(put_entry(member, b"late"))
                member.raft_loop.propose(put_entry(member, b"ordinary"))
                term, commit = member.raft.term + 1, log_end + 1 + MANY
                member.raft_loop.receive(Message(MSG_HEARTBEAT, to=member.member_id, from_=2, term=term, commit=commit))
                await until(lambda: member.raft.leader_id == 2)
            await until(lambda: not member.raft_loop._proposals._as_leader)
            await until(lambda: any(message.type == MSG_PROP for message in member.network.sent))
            forwarded = [
                entry.data for message in member.network.sent if message.type == MSG_PROP for entry in message.entries
            ]

            assert len(forwarded) == 1 and b"ordinary" in forwarded[0]
            await until(lambda: member.raft_loop.is_quiet)

    run(scenario())


def test_a_proposal_can_be_taken_back_only_before_raft_has_it(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, _):
            early, other = put_entry(member, b"early"), put_entry(member, b"other")
            member.raft_loop.propose(early)
            member.raft_loop.propose(other)
            assert member.raft_loop.take_back(early) and not member.raft_loop.take_back(early)
            await member.elect()
            assert not member.raft_loop.take_back(other)

            assert member.store.keys_total == 1

    run(scenario())
