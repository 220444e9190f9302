"""The peers: which members the transport knows, and which messages reach raft."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from etcdkit.base.invariant import MemberRemoved
from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.raft.constants import MSG_APP, MSG_HEARTBEAT, MSG_PRE_VOTE, MSG_SNAP
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change, remove_change, update_change
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk, open_member
from tests.unit.server.snapshot.leader_snapshot import LEADER_TERM, open_follower

SECOND = Member(id=0xF2, peer_urls=("http://127.0.0.1:1",), is_learner=True)
THIRD = Member(id=0xF3, peer_urls=("http://127.0.0.1:2",), is_learner=True)


@asynccontextmanager
async def open_leading(directory: Path) -> AsyncIterator[MemberOnDisk]:
    async with open_member(directory) as member:
        await member.elect()
        yield member


async def change(member: MemberOnDisk, *changes: object) -> None:
    """Apply changes of the membership, one after the other."""
    for one in changes:
        member.raft.propose_conf_change(one)
        member.raft_loop.schedule()
        await until(lambda: member.raft.applied_index == member.raft.last_index and member.raft_loop.is_quiet)


def test_the_transport_has_the_members_of_the_cluster_as_peers(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leading(tmp_path) as member:
            peers, network = member.peers, member.network
            assert network.told == [], "a member is no peer of itself"

            await change(member, add_change(SECOND))
            assert network.told == [("add", SECOND.id, SECOND.peer_urls)]

            peers.sync()
            assert len(network.told) == 1, "nothing changed"

            await change(member, update_change(SECOND.id, ("http://127.0.0.1:3",)))
            assert network.told[1:] == [("update", SECOND.id, ("http://127.0.0.1:3",))]

            await change(member, remove_change(SECOND.id), add_change(THIRD))
            assert network.told[2:] == [("remove", SECOND.id, ()), ("add", THIRD.id, THIRD.peer_urls)]
            assert network.peer_ids() == [THIRD.id]
            assert (peers.is_removed(SECOND.id), peers.is_removed(THIRD.id)) == (True, False)

    run(scenario())


def test_members_of_the_joined_cluster_are_peers_before_the_log_has_them(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leading(tmp_path) as member:
            own = member.membership.get_members()[0]
            member.peers.start([own, SECOND, THIRD])
            assert member.network.peer_ids() == [SECOND.id, THIRD.id]

            await change(member, add_change(SECOND))
            assert member.network.peer_ids() == [SECOND.id, THIRD.id]
            await change(member, remove_change(SECOND.id))
            assert member.network.peer_ids() == [THIRD.id]

    run(scenario())


def test_an_installed_snapshot_brings_its_members(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            await follower.receive(leader)
            await follower.wait_installed(leader)

            assert follower.member.network.peer_ids() == [leader.leader_id]

    run(scenario())


def test_a_snapshot_message_without_a_database_is_dropped(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            member = follower.member
            own_id, term = member.member_id, member.raft.term
            member.peers.receive(Message(MSG_SNAP, own_id, leader.leader_id, LEADER_TERM, snapshot=leader.snapshot))
            await member.wait_quiet()
            assert (member.raft.term, member.raft.is_leader, follower.is_restored) == (term, True, False)

            member.peers.receive(Message(MSG_APP, own_id, leader.leader_id, LEADER_TERM))
            await member.wait_quiet()
            assert member.raft.term == LEADER_TERM, "other messages reach raft"

    run(scenario())


def test_another_leader_stops_a_member_without_peers_once_it_leads(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            own_id = member.member_id
            heartbeat = Message(MSG_HEARTBEAT, own_id, THIRD.id, LEADER_TERM)
            member.peers.receive(heartbeat)
            await member.elect()
            # After --force-new-cluster, a member that this one has never known may still campaign.
            member.peers.receive(Message(MSG_PRE_VOTE, own_id, THIRD.id, LEADER_TERM))
            await change(member, add_change(SECOND), remove_change(SECOND.id))
            assert not member.raft_loop.has_failed and member.raft.term < LEADER_TERM

            member.peers.receive(heartbeat)

            assert "f3 leads a cluster with the same ID" in str(member.fatal.result())

    run(scenario())


def test_an_old_snapshot_changes_nothing(tmp_path: Path) -> None:
    """Raft ignores it, because the member has later entries."""

    async def scenario() -> None:
        async with open_leading(tmp_path) as member:
            await change(member, add_change(SECOND))
            await member.put(3)
            old = Snapshot(b"", 1, 1, member.raft.conf_state)
            message = Message(MSG_SNAP, member.member_id, 0xF9, LEADER_TERM, snapshot=old)
            await member.peers.receive_snapshot(message, str(tmp_path / "nowhere"))
            await member.wait_quiet()

            assert (member.snapshots.installing, member.raft_loop.has_failed) == (0, False)
            assert member.store.keys_total == 3
            assert member.raft.applied_index == member.raft.last_index > 1

    run(scenario())


def test_messages_and_reports_reach_their_receivers(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leading(tmp_path) as member:
            await change(member, add_change(SECOND))
            sent = [message for message in member.network.sent if message.to == SECOND.id]
            assert sent and all(message.type != MSG_SNAP for message in sent)

            member.peers.report_unreachable(SECOND.id)
            member.peers.report_snapshot(SECOND.id, False)
            await member.wait_quiet()
            assert not member.raft_loop.has_failed
            member.peers.on_removed_here()
            assert isinstance(member.fatal.result(), MemberRemoved)

    run(scenario())


def test_a_failed_installation_stops_the_member(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            member = follower.member
            message = Message(MSG_SNAP, member.member_id, leader.leader_id, LEADER_TERM, snapshot=leader.snapshot)
            await member.peers.receive_snapshot(message, "where the installer does not look")
            await until(member.fatal.done)

            assert member.raft_loop.has_failed and not follower.is_restored

    run(scenario())
