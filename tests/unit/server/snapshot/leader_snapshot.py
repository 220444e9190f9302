"""A snapshot of a leader with its own data, and a follower that receives it.

async with open_follower(tmp_path) as (follower, leader):
    await follower.receive(leader)
    await follower.wait_installed(leader)
"""

import shutil
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import Entry, Message, Snapshot
from etcdkit.raft.constants import MSG_APP, MSG_APP_RESP, MSG_SNAP
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.requests.listener import ApiListener
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import until
from tests.support.exports import export_to_file
from tests.support.server.member_on_disk import MemberOnDisk, encode, open_member

LEADER_URL = "http://127.0.0.1:23481"
LEADER = Identity(name="leader", initial_advertise_peer_urls=(LEADER_URL,), initial_cluster_token="another")
LEADER_TERM = 9  # later than any term that a follower reaches alone
LEASE_ID, ALARMED_ID = 77, 0xBAD
LEADER_PUTS = 20
DOOMED_KEY = b"doomed"


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaderSnapshot:
    """What a leader sends: the content of a snapshot message, and the database file."""

    leader_id: int
    snapshot: Snapshot
    path: Path
    revision: int


async def make_leader_snapshot(directory: Path, *, joiner: Member, is_native: bool = False) -> LeaderSnapshot:
    """Let a member lead and apply writes, a lease, an alarm and `joiner` as a voter; return its whole state."""
    async with open_member(directory, identity=LEADER) as member:
        await member.elect()
        member.propose(kinds.LEASE_GRANT, rpc_pb2.LeaseGrantRequest(ID=LEASE_ID, TTL=600))
        for number in range(LEADER_PUTS):
            member.propose(kinds.PUT, rpc_pb2.PutRequest(key=b"of the leader", value=b"%d" % number, lease=LEASE_ID))
        member.propose(kinds.PUT, rpc_pb2.PutRequest(key=DOOMED_KEY))
        alarm = rpc_pb2.AlarmRequest(action=rpc_pb2.AlarmRequest.ACTIVATE, memberID=ALARMED_ID, alarm=rpc_pb2.NOSPACE)
        member.propose(kinds.ALARM, alarm)
        await member.wait_quiet()
        member.raft.propose_conf_change(add_change(joiner))
        member.raft_loop.schedule()
        await until(lambda: member.membership.find_member(joiner.id) is not None and member.raft_loop.is_quiet)
        path = directory / "sent.db"
        return LeaderSnapshot(
            leader_id=member.member_id,
            snapshot=export(member, path, is_native),
            path=path,
            revision=member.store.current_revision,
        )


async def add_peer(member) -> None:
    """A member without peers takes no message. The leader's snapshot lacks this one."""
    learner = Member(id=0xFE, peer_urls=("http://127.0.0.1:1",), is_learner=True)
    member.raft.propose_conf_change(add_change(learner))
    member.raft_loop.schedule()
    await until(lambda: member.membership.find_member(learner.id) is not None and member.raft_loop.is_quiet)


def export(member: MemberOnDisk, path: Path, is_native: bool = False) -> Snapshot:
    """Write the member's database to `path`; return the snapshot message's content of the same moment."""
    taken: list[Snapshot] = []

    def take_moment() -> None:
        index, term = member.backend.consistent_index, member.state.applier.term
        taken.append(Snapshot(member.state.v2store.dump(), index, term, member.raft.conf_state))

    export_to_file(member.backend, path, take_moment, is_native)
    return taken[0]


class Follower:
    """A member that receives the messages of a leader. `steps` lists how it installs the snapshot."""

    def __init__(self) -> None:
        self.member: MemberOnDisk
        self.steps: list[str] = []
        self.on_step: Callable[[str], None] = lambda step: None

    def note(self, step: str) -> None:
        self.steps.append(step)
        self.on_step(step)

    async def receive(self, leader: LeaderSnapshot, *, entries: Sequence[Entry] = ()) -> None:
        """Receive first the database file, then the message; `entries` after the snapshot come in the same turn."""
        path = self.member.snapshotter.db_file_path(leader.snapshot.index)
        shutil.copy(leader.path, path)
        message = Message(MSG_SNAP, self.member.member_id, leader.leader_id, LEADER_TERM, snapshot=leader.snapshot)
        await self.member.peers.receive_snapshot(message, path)
        if entries:
            self.append(leader, entries)

    def append(self, leader: LeaderSnapshot, entries: Sequence[Entry]) -> None:
        """Receive committed entries that follow the snapshot."""
        snapshot = leader.snapshot
        self.member.peers.receive(
            Message(
                MSG_APP,
                self.member.member_id,
                leader.leader_id,
                LEADER_TERM,
                log_term=snapshot.term,
                index=snapshot.index,
                entries=list(entries),
                commit=snapshot.index + len(entries),
            )
        )

    async def wait_installed(self, leader: LeaderSnapshot) -> None:
        await until(lambda: self.is_restored and self.member.raft.applied_index >= leader.snapshot.index)
        await self.member.wait_quiet()

    @property
    def is_restored(self) -> bool:
        return "restored" in self.steps

    def acknowledged(self) -> int:
        """Return the index of the last entry that the leader knows to be here."""
        sent = self.member.network.sent
        return max((one.index for one in sent if one.type == MSG_APP_RESP and not one.reject), default=0)


@asynccontextmanager
async def open_follower(
    directory: Path, *, puts: int = 2, is_native: bool = False
) -> AsyncIterator[tuple[Follower, LeaderSnapshot]]:
    """Open a member with its own data in `directory`/live, and the snapshot that will replace that data."""
    follower = Follower()
    # Without watchers, the server has new events to write only after it has installed a snapshot.
    listener = ApiListener(write_events=lambda: follower.note("restored"), recheck=lambda call_id: None)
    # With this interval, an installation that waits for the timer of the commits does not end.
    async with open_member(directory / "live", listener=listener, backend_batch_interval_seconds=3600) as member:
        follower.member = member
        await member.elect()
        await add_peer(member)
        await member.put(puts)
        leader = await make_leader_snapshot(
            directory / "leader", joiner=member.membership.find_member(member.member_id), is_native=is_native
        )
        member.wal.on_step = member.snapshotter.on_step = follower.note
        yield follower, leader


def later_entry(member: MemberOnDisk, index: int) -> Entry:
    """Return an entry of the leader that deletes DOOMED_KEY: allowed in spite of the alarm about space."""
    request_id, body = member.request_ids.next_id(), rpc_pb2.DeleteRangeRequest(key=DOOMED_KEY).SerializeToString()
    return Entry(LEADER_TERM, index, data=encode(kinds.DELETE_RANGE, request_id, body))
