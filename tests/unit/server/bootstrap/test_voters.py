"""Raft's voters are those of the member list, or the member does not serve."""

import pytest

from etcdkit.base.invariant import LogRefused
from etcdkit.pb.membership_pb2 import ClusterVersionSetRequest
from etcdkit.pb.raft_values import Snapshot
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change, remove_change
from etcdkit.state.members.membership import make_v2store
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import open_member

OTHER = Member(id=0xB2, peer_urls=("http://127.0.0.1:1",))
LEARNER = Member(id=0xC3, peer_urls=("http://127.0.0.1:2",), is_learner=True)


async def make_stale_snap(directory, version, changes):
    """Apply the changes, then save a `.snap` of the index before them, with the members after them, as 3.6 may."""
    async with open_member(directory, behave_as=version) as member:
        await member.elect()
        await member.service.call(kinds.CLUSTER_VERSION_SET, ClusterVersionSetRequest(ver=f"{version}.0".encode()))
        index, term, conf_state = member.raft.applied_index, member.raft.term, member.raft.conf_state
        for number, change in enumerate(changes, 1):
            member.raft.propose_conf_change(change)
            member.raft_loop.schedule()
            await until(lambda number=number: member.raft.applied_index == index + number)
        membership = member.membership
        data = make_v2store(membership.get_members(), membership.get_removed_ids(), membership.version).dump()
    Snapshotter(str(member.folders.snap)).save(Snapshot(data, index, term, conf_state))
    wal, _ = Wal.open(str(member.folders.wal), WalSnapshot())
    wal.persist(wal.encode_snapshot(WalSnapshot(index, term, conf_state)))
    wal.close()
    return member.member_id


@pytest.mark.parametrize("version", ["3.6", "3.7"])
def test_from_3_6_on_the_store_gives_the_voters(tmp_path, version):
    async def scenario():
        own = await make_stale_snap(tmp_path, version, [add_change(LEARNER), add_change(OTHER)])
        for _ in range(2):  # the second start finds what the first one has saved
            async with open_member(tmp_path) as member:
                await member.replay.wait_ended()
                found = member.raft.conf_state
                assert (found.voters, found.learners) == (sorted([own, OTHER.id]), [LEARNER.id])
                assert not member._is_only_voter

    run(scenario())


def test_a_refused_change_is_not_judged_again_by_later_members(tmp_path):
    """The `.snap` agrees with itself, but a replay would accept the learner that was refused."""
    second = Member(id=0xD4, peer_urls=("http://127.0.0.1:3",), is_learner=True)

    async def scenario():
        changes = [add_change(LEARNER), add_change(second), remove_change(LEARNER.id)]
        own = await make_stale_snap(tmp_path, "3.6", changes)
        async with open_member(tmp_path) as member:
            await member.replay.wait_ended()
            assert (member.raft.conf_state.voters, member.raft.conf_state.learners) == ([own], [])

    run(scenario())


def test_as_3_5_such_a_snap_is_refused(tmp_path):
    async def scenario():
        own = await make_stale_snap(tmp_path, "3.5", [add_change(OTHER)])
        with pytest.raises(LogRefused, match=rf"raft has voters \[{own:x}\] .* list has voters \[b2 {own:x}\]"):
            async with open_member(tmp_path):
                pass

    run(scenario())


def test_a_member_stops_if_a_change_leaves_raft_with_other_voters(tmp_path):
    async def scenario():
        async with open_member(tmp_path) as member:
            await member.elect()
            member.membership.add_member(OTHER, mirror=False)
            member.raft.propose_conf_change(add_change(LEARNER))
            member.raft_loop.schedule()

            assert "but the member list has voters [b2 " in str(await member.fatal)

    run(scenario())
