"""The cluster as the parts that change its membership see it: a real ClusterMembership, and stand-ins for the rest.

async with open_cluster(tmp_path, VOTERS) as cluster:
    await cluster.reconfiguration.add_member(...)
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from etcdkit.base.errors import NotLeader
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.pb.raft_pb2 import ConfChange
from etcdkit.pb.raft_values import ConfState, Entry
from etcdkit.server.membership.leader_transfer import LeaderTransfer
from etcdkit.server.membership.reconfiguration import Reconfiguration
from etcdkit.state.apply.membership import apply_change
from etcdkit.state.members import ClusterMembership, Member, MembershipChange
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend
from tests.unit.log_lines import Lines, logger_with

SELF = 1
WALL_SECONDS = 1_700_000_000.9


def voter(number: int, *, name: str = "x") -> Member:
    return Member(id=number, peer_urls=(f"http://m:{number}",), name=name)


def learner(number: int) -> Member:
    return Member(id=number, peer_urls=(f"http://m:{number}",), is_learner=True)


class FakeProgress:
    def __init__(self, match: int) -> None:
        self.match = match


class FakeStatus:
    id = SELF

    def __init__(self, progress: dict[int, int], transferee: int) -> None:
        self.transferee = transferee
        self.progress = {member_id: FakeProgress(match) for member_id, match in progress.items()}


class ClusterDouble:
    """Stands in for raft node, raft loop and connections. It usually applies proposals at once."""

    def __init__(self, backend: Backend, **settings: Any) -> None:
        loop = asyncio.get_running_loop()
        self.membership = ClusterMembership(V2Store(), backend, cluster_id=0xC)
        self.proposed: list[ConfChange] = []
        self.taken_back: list[ConfChange] = []
        self.has_leader = True
        self.applies_at_once = True
        self.connected: dict[int, float] = {}  # member -> seconds for which we have been connected to it
        self.progress: dict[int, int] = {SELF: 100}
        self.committed_index = self.applied_index = 100
        self.is_leader = True
        self.leader_id = SELF
        self.term = 1
        self.forwarded: list[int] = []  # learners that the leader was asked to promote
        self.answer_of_leader: tuple[Member, ...] | None = None  # None: it does not lead any more
        self.transfers: list[int] = []
        self.transfer_succeeds = True
        self.hung: set[int] = set()  # raft aborts a transfer to these
        self._lines = Lines()
        log = logger_with(self._lines)
        common: dict[str, Any] = {
            "loop": loop,
            "raft": self,
            "raft_loop": self,
            "membership": self.membership,
            "connections": self,
            "member_id": SELF,
            "log": log,
        }
        self.reconfiguration = Reconfiguration(
            request_ids=RequestIdGenerator(SELF, 1_700_000_000_000),
            is_strict=settings.get("is_strict", True),
            timeout_seconds=settings.get("timeout_seconds", 10.0),
            wall_ns=lambda: int(WALL_SECONDS * 1e9),
            forward_promotion=self._forward,
            prepare_removal=lambda member_id: asyncio.sleep(0),
            **common,
        )
        self.leader_transfer = LeaderTransfer(
            tick_seconds=0.001, timeout_seconds=settings.get("timeout_seconds", 10.0), **common
        )

    async def _forward(self, member_id: int, token: bytes | None) -> tuple[Member, ...]:
        self.forwarded.append(member_id)
        if self.answer_of_leader is None:
            raise NotLeader
        return self.answer_of_leader

    # -- the log

    def propose(self, entry: Entry) -> None:
        self.proposed.append(ConfChange.FromString(entry.data))
        if self.applies_at_once:
            self.apply(self.proposed[-1])

    def take_back(self, entry: Entry) -> bool:
        self.taken_back.append(ConfChange.FromString(entry.data))
        return not self.has_leader

    def apply(self, change: ConfChange) -> MembershipChange:
        result = apply_change(self.membership, change, lambda _: ConfState(), mirror=True)
        self.reconfiguration.on_applied(result)
        return result

    # -- raft

    def status(self) -> FakeStatus:
        is_pending = self.transfers and self.transfers[-1] not in self.hung
        return FakeStatus(self.progress, self.transfers[-1] if is_pending else 0)

    def transfer_leader(self, transferee: int) -> None:
        self.transfers.append(transferee)

    def schedule(self) -> None:
        if self.transfer_succeeds and self.transfers[-1] not in self.hung:
            self.leader_id = self.transfers[-1]
            self.is_leader = self.leader_id == SELF

    # -- the peers

    def active_since(self, member_id: int) -> float | None:
        seconds = self.connected.get(member_id)
        return None if seconds is None else asyncio.get_running_loop().time() - seconds

    @property
    def log(self) -> list[dict[str, Any]]:
        return self._lines.lines

    @property
    def messages(self) -> list[str]:
        return [line["msg"] for line in self.log]


@asynccontextmanager
async def open_cluster(directory: Path, members: Sequence[Member], **settings: Any) -> AsyncIterator[ClusterDouble]:
    backend = Backend.open(directory)
    cluster = ClusterDouble(backend, **settings)
    for member in members:
        cluster.membership.add_member(member, mirror=True)
    try:
        yield cluster
    finally:
        backend.close()
