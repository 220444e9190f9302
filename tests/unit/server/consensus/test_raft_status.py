"""RaftStatus: the raft node has all that other parts ask of it, and so has the stand-in of the tests."""

from pathlib import Path

from etcdkit.server.consensus.raft_status import RaftStatus
from tests.support.event_loop import run
from tests.support.server.member_on_disk import open_member
from tests.unit.server.raft_double import RaftDouble


def read(raft: RaftStatus) -> tuple[bool, int, int, int, int]:
    return (raft.is_leader, raft.leader_id, raft.term, raft.committed_index, raft.applied_index)


def test_a_leader_knows_itself_and_its_log(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            assert read(member.raft)[:2] == (False, 0)
            await member.elect()
            last = member.raft.last_index
            assert read(member.raft) == (True, member.member_id, 2, last, last)

            double = RaftDouble(is_leader=True, leader_id=member.member_id, term=2, committed_index=last)
            double.applied_index = last
            assert read(double) == read(member.raft)

    run(scenario())
