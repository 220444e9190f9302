"""What `etcdctl doctor` has read from a cluster, as plain values."""

import os
import re
import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from etcdkit.admin.doctor.roles import RoleView
from etcdkit.admin.doctor.split_brain import LogReading, describe_split
from etcdkit.base.go.urls import is_local
from etcdkit.base.ids import format_id
from etcdkit.base.standby import STANDBY_NAME
from etcdkit.pb import rpc_pb2 as rpc

_PLAIN_NAME: Final = re.compile(r"[\w.:/@-]+", re.ASCII)
# The checks that need more than the status of a member.
METRIC_CHECKS: Final = ("quota", "space", "disk", "history", "syncs", "leader-changes", "clocks", "certificates")
APPLIED_METRIC: Final = "etcd_server_proposals_applied_total"
# What a member has counted since its start is recent, if it has started within this time.
RECENT_SECONDS: Final = 3600


@dataclass(frozen=True, slots=True)
class Finding:
    text: str  # one sentence
    command: str  # what mends it
    is_critical: bool = False  # clients or data are harmed now
    check: str = ""  # its name, as for --skip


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
    other_cluster: int = 0  # the id of the cluster that answers in its place
    is_misaddressed: bool = False  # its endpoint leads elsewhere, so its silence there means nothing
    commit_error: str = ""  # why a request through its log has failed
    status: rpc.StatusResponse | None = None
    later_status: rpc.StatusResponse | None = None  # read after the first ones of all members have arrived
    metrics: dict[str, dict[str, float]] = field(default_factory=dict)  # by name, then by the value of the last label
    first_metrics: dict[str, dict[str, float]] = field(default_factory=dict)  # of the beginning of the survey
    hash: Hash | None = None
    follows: bool | None = None  # of the standby: whether it has applied more after a commit
    auth_states: list[tuple[int, bool]] = field(default_factory=list)  # auth revision, and whether it is on; read twice
    auth_names: tuple[list[bytes], list[bytes]] | None = None  # of users and of roles, between these two readings
    has_retention_flag: bool = False  # its command line turns automatic compaction on
    clock_offset: tuple[float, float] | None = None  # the least and the most by which its clock is ahead of ours
    expiries: dict[str, int] = field(default_factory=dict)  # Unix seconds, by where the certificate is
    open_urls: list[str] = field(default_factory=list)  # those that serve keys to a client without credentials
    open_peer_urls: list[str] = field(default_factory=list)
    open_raft_urls: list[str] = field(default_factory=list)  # peer URLs at which anyone can act as a member
    open_v2_urls: list[str] = field(default_factory=list)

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

    @property
    def is_leader(self) -> bool:
        return self.status is not None and self.status.leader == self.member.ID

    @property
    def works(self) -> bool:
        return self.has_leader and not self.commit_error

    @property
    def applied_index(self) -> int | None:
        status = self.later_status or self.status
        applied = status.raftAppliedIndex if status else self.metric(APPLIED_METRIC)
        return None if applied is None else int(applied)

    @property
    def compacts_by_itself(self) -> float | None:
        """Go's members do not tell it in their metrics."""
        return self.metric("etcdkit_auto_compaction_enabled")

    def metric(self, name: str) -> float | None:
        return self.metrics.get(name, {}).get("")

    def count_in_survey(self, name: str, label: str = "") -> int:
        """Return how much a counter has grown while the cluster was examined."""
        return int(self.metrics.get(name, {}).get(label, 0) - self.first_metrics.get(name, {}).get(label, 0))

    def is_recent(self, metric: str, now: float) -> bool:
        """Return whether a metric has a time of the last RECENT_SECONDS, by the member's clock."""
        return now + (self.clock_offset[0] if self.clock_offset else 0) - (self.metric(metric) or 0) < RECENT_SECONDS


@dataclass(kw_only=True)
class ClusterFacts:
    now: float  # Unix seconds
    endpoints: list[str]  # the given ones
    flags: Mapping[str, str]  # with which etcdctl reaches the cluster, without endpoints and secrets
    variables: Collection[str] = ()  # of the operator's shell: etcdctl refuses a flag beside its variable
    checks: list[str]  # those that are not skipped
    cluster_id: int = 0
    members: list[MemberFacts] = field(default_factory=list)
    member_lists: dict[str, list[int]] = field(default_factory=dict)  # the ids that each given endpoint lists
    member_by_endpoint: dict[str, int] = field(default_factory=dict)  # the id that answers at each of those
    stray_learners: list[str] = field(default_factory=list)  # given endpoints of learners that are no members
    log_readings: list[LogReading] = field(default_factory=list)
    role_views: list[RoleView] = field(default_factory=list)  # several of a member, if the first ones differ
    list_error: str = ""  # why there are no members
    leader_by_endpoint: dict[str, bool] = field(default_factory=dict)  # then: whether their metrics show a leader
    may_have_survivor: bool = False  # then: whether an endpoint hangs, or is a learner
    wait_reasons: dict[str, str] = field(default_factory=dict)  # by the endpoint of a member whose start waits
    alarms: list[rpc.AlarmMember] | None = None  # None: no request that needs a quorum has succeeded
    expiries: dict[str, int] = field(default_factory=dict)  # of certificates that belong to no known member
    unchecked: dict[str, list[str]] = field(default_factory=dict)  # what could not be read, and the checks that need it

    def wants(self, *checks: str) -> list[str]:
        """Return those of the checks that are not skipped."""
        return [name for name in checks if name in self.checks]

    def note_unchecked(self, what: str, *checks: str) -> None:
        if wanted := self.wants(*checks):
            self.unchecked[what] = wanted

    def etcdctl(self, *endpoints: str, timeout: str = "", user: str = "") -> str:
        """Return the beginning of a command for this cluster; by default for the voters that work."""
        chosen = endpoints or [each.endpoint for each in self.voters if each.works] or self.endpoints
        values = {"endpoints": ",".join(chosen), **self.flags, "command-timeout": timeout}
        values |= {"user": user} if user else {}
        words = ["etcdctl"]
        variables = () if values.get("context") else self.variables  # A context ignores them.
        if "ETCDCTL_CONTEXT" in variables:  # It may name another cluster.
            words.insert(0, "ETCDCTL_CONTEXT=")
        for name, value in values.items():
            if value:
                text = shlex.quote(os.path.abspath(value) if name in ("cacert", "cert", "key") else value)
                if (variable := f"ETCDCTL_{name.upper().replace('-', '_')}") in variables:
                    words.insert(0, f"{variable}={text}")
                else:
                    words.append(f"--{name}={text}")
        return " ".join(words)

    def lag_of(self, each: MemberFacts) -> int:
        """Compare with what was committed before the member was asked, so that new writes do not count as lag."""
        committed = max((other.status.raftIndex for other in self.members if other.status is not None), default=0)
        return 0 if each.applied_index is None else committed - each.applied_index

    @property
    def standby(self) -> MemberFacts | None:
        return next((each for each in self.members if each.member.name == STANDBY_NAME), None)

    @property
    def voters(self) -> list[MemberFacts]:
        return [each for each in self.members if not each.member.isLearner]

    @property
    def answering_voters(self) -> int:
        return sum(each.answers for each in self.voters)

    @property
    def working_voters(self) -> int:
        return sum(each.works for each in self.voters)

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
        return self.may_fail < 0 and self.alarms is not None

    @property
    def has_lost_quorum(self) -> bool:
        return self.may_fail < 0 and self.alarms is None

    @property
    def split(self) -> str:
        """Why the endpoints are separate clusters; empty if nothing shows that."""
        return describe_split(self.log_readings)

    @property
    def is_lone_local_member(self) -> bool:
        urls = [*self.endpoints, *(url for each in self.members for url in each.member.clientURLs)]
        return len(self.members) == 1 and all(map(is_local, urls)) and not self.split
