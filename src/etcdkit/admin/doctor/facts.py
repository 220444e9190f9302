"""What `etcdctl doctor` has read from a cluster, as plain values."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from etcdkit.base.ids import format_id
from etcdkit.pb import rpc_pb2 as rpc

_PLAIN_NAME: Final = re.compile(r"[\w.:/@-]+", re.ASCII)


class Hash(NamedTuple):
    """The hash of the history between two revisions."""

    first: int
    last: int
    value: int


@dataclass(kw_only=True)
class MemberFacts:
    """One member. A field keeps its default if that could not be read."""

    member: rpc.Member
    endpoint: str = ""
    error: str = ""  # why there is no status
    status: rpc.StatusResponse | None = None
    later_status: rpc.StatusResponse | None = None  # read after the first ones of all members have arrived
    metrics: dict[str, dict[str, float]] = field(default_factory=dict)  # by name, then by the value of the last label
    hash: Hash | None = None
    compacted_revision: int | None = None  # 0: never
    clock_offset: tuple[float, float] | None = None  # the least and the most by which its clock is ahead of ours
    expiries: dict[str, int] = field(default_factory=dict)  # Unix seconds, by where the certificate is
    open_urls: list[str] = field(default_factory=list)  # those that serve keys to a client without credentials

    @property
    def name(self) -> str:
        """Its name, or its id if the name is no plain word: findings are pasted into shells."""
        return self.member.name if _PLAIN_NAME.fullmatch(self.member.name) else format_id(self.member.ID)

    @property
    def answers(self) -> bool:
        return self.status is not None or self.metric("etcd_server_has_leader") is not None

    @property
    def has_leader(self) -> bool:
        return bool(self.status.leader if self.status is not None else self.metric("etcd_server_has_leader"))

    def metric(self, name: str) -> float | None:
        return self.metrics.get(name, {}).get("")


@dataclass(kw_only=True)
class ClusterFacts:
    now: float  # Unix seconds
    members: list[MemberFacts] = field(default_factory=list)
    list_error: str = ""  # why there are no members
    has_committed: bool = False  # a request that needs a quorum has succeeded
    alarms: list[rpc.AlarmMember] = field(default_factory=list)
    expiries: dict[str, int] = field(default_factory=dict)  # of certificates that belong to no known member
    unchecked: list[str] = field(default_factory=list)  # what could not be read, and why

    @property
    def voters(self) -> list[MemberFacts]:
        return [each for each in self.members if not each.member.isLearner]

    @property
    def working_voters(self) -> int:
        return sum(each.has_leader for each in self.voters)

    @property
    def quorum(self) -> int:
        return len(self.voters) // 2 + 1

    @property
    def may_fail(self) -> int:
        """How many more voters may fail; negative without a quorum."""
        return self.working_voters - self.quorum

    @property
    def has_hidden_voters(self) -> bool:
        """Whether voters work that do not answer here: behind a firewall, or at a URL of another network."""
        return self.may_fail < 0 and self.has_committed
