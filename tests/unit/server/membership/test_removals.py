"""Removals: when a removed member is told so, and when it ends."""

from pathlib import Path

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import MemberRemoved
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry
from etcdkit.server.membership.removals import Removals
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change, remove_change
from etcdkit.storage.wal.reader import read_contents
from etcdkit.storage.wal.record import WalSnapshot
from tests.sim.scripted import ScriptedRun, script
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk, open_member

LEARNER = Member(id=0xF2, peer_urls=("http://127.0.0.1:1",), is_learner=True)
VOTER = Member(id=0xF3, peer_urls=("http://127.0.0.1:2",))


def test_a_removed_member_is_told_only_after_the_commit_is_on_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    apply = MemberOnDisk.on_conf_change

    def apply_and_hold_the_disk(member: MemberOnDisk, entry: Entry) -> None:
        member.wal.gate.clear()
        apply(member, entry)

    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            member.raft.propose_conf_change(add_change(LEARNER))
            member.raft_loop.schedule()
            await until(lambda: member.membership.find_member(LEARNER.id) is not None and member.raft_loop.is_quiet)

            monkeypatch.setattr(MemberOnDisk, "on_conf_change", apply_and_hold_the_disk)
            member.raft.propose_conf_change(remove_change(LEARNER.id))
            member.raft_loop.schedule()
            await until(lambda: member.membership.is_removed(LEARNER.id))
            assert not member.peers.is_removed(LEARNER.id)

            member.wal.gate.set()
            await until(lambda: member.peers.is_removed(LEARNER.id))
            written = read_contents(str(member.folders.wal), WalSnapshot())
            assert written.hard_state.commit == member.raft.last_index

    run(scenario())


def test_a_removed_leader_leads_until_another_member_tells_it(tmp_path: Path) -> None:
    """The only other voter does not answer: it does not know of the removal yet."""

    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            # Another member proposed the removal: a member alone refuses it.
            member.raft.apply_conf_change(add_change(VOTER))
            member.membership.add_member(VOTER, mirror=False)
            data = remove_change(member.member_id).SerializeToString()
            member.on_conf_change(Entry(2, member.raft.applied_index + 1, ENTRY_CONF_CHANGE, data))
            for _ in range(5 * member.settings.election_ticks):
                member.raft_loop.tick()
            await member.wait_quiet()
            assert member.membership.is_removed(member.member_id)
            assert member.raft.is_removed_leader and not member.fatal.done()
            with pytest.raises(EtcdError):
                await member.cluster.reconfiguration.promote_as_leader(VOTER.id, recheck=always_permitted)

            member.peers.on_removed_here()
            assert isinstance(member.fatal.result(), MemberRemoved)

    run(scenario())


@script(commit_interval_seconds=10.0, pre_vote=True, check_quorum=True)  # the stores do not save the removal in time
def power_fails_everywhere_after_a_removal(run):
    """Of four voters one never ran. The two that remain must know that they are two of three."""
    leader, follower, removed = run.wait_idle()
    run.cluster.add_member(leader, is_learner=False, is_absent=True)
    run.wait(lambda: run.trace.counts["done"])
    run.cluster.remove_member(leader, removed.member_id)
    run.wait(lambda: removed.is_removed)
    for member in (leader, follower):
        run.restart(member, power=True)
    run.sleep(10.0)
    assert run.cluster.leader() is not None, "no leader after the power failure"


@pytest.mark.parametrize("seed", range(2))
def test_a_removal_survives_a_power_failure_only_because_its_commit_is_written(monkeypatch, seed):
    assert ScriptedRun(power_fails_everywhere_after_a_removal, seed).find_fault() == ""

    monkeypatch.setattr(Removals, "on_applied", lambda *_: None)

    assert "but a restart knows only" in ScriptedRun(power_fails_everywhere_after_a_removal, seed).find_fault()


@script(members=2)
def a_learner_knows_of_the_removal_before_the_last_voter(run):
    leader, voter = run.wait_idle()
    run.cluster.add_member(leader, is_learner=True)
    run.wait(lambda: len(run.cluster.processes) == 3)
    [learner] = set(run.wait_idle()) - {leader, voter}
    index = leader.server.raft.last_index + 1
    with run.holding(lambda message: message.to == voter.member_id and message.commit >= index):
        leader.server.raft.propose_conf_change(remove_change(leader.member_id))  # without a handover, as upstream does
        leader.server.raft_loop.schedule()
        run.wait(lambda: learner.server.membership.is_removed(leader.member_id))
        run.sleep(0.8)
        assert not voter.server.membership.is_removed(leader.member_id)
    run.wait(lambda: leader.is_removed)


def test_the_last_voter_keeps_the_removed_one_until_it_knows_of_the_removal():
    assert ScriptedRun(a_learner_knows_of_the_removal_before_the_last_voter, 0).find_fault() == ""
