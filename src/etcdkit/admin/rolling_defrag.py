"""Rolling defragmentation: one member after the other, the leader last, and only while all members are healthy.

A member does not answer while it defragments its database. If another one is down meanwhile, the cluster may have no
majority. So the members are checked before each step, and the leader is the last one: the fewer elections, the better.
"""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.sync.client"]

import re
import time
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from etcdkit.admin.access import DEFAULT_LOG, HEALTH_KEY, AdminLog, ClusterAccess, access_of
from etcdkit.admin.errors import AdminError, request_errors
from etcdkit.admin.member_metrics import NoMetrics, fetch_metrics, parse_metrics
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.base.go.text import human_bytes
from etcdkit.base.ids import format_id
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.sync.client import Client
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import STATUS_PROBES, MemberIdentity, WrongMember

# After a defragmentation, a member may need a moment, or the cluster an election.
HEALTHY_SECONDS: Final = 60.0
LOOK_SECONDS: Final = 0.5
# For a compaction that takes no step: on a full disk, it never ends.
COMPACTION_SECONDS: Final = 120.0
# Frequent ones may follow each other without a gap. So only the steps of the running one and of the next one count.
COMPACTIONS_AWAITED_MAX: Final = 2
OWN_ADDRESS_ADVICE: Final = "each member's own address must be advertised, or be among the endpoints"

_MIN_FREE: Final = re.compile(r"(\d+(?:\.\d+)?) ?(%|B|[kKMGT]i?B|)")
_UNIT_BYTES: Final = {"": 1, "B": 1, "kB": 10**3, "KB": 10**3, "MB": 10**6, "GB": 10**9, "TB": 10**12} | {
    f"{letter}iB": 1024**power for power, letter in enumerate("KMGT", 1)
}


class MemberState(NamedTuple):
    """What one member says about itself."""

    member_id: int
    endpoint: str
    is_leader: bool = False
    total_bytes: int = 0
    used_bytes: int = 0
    problem: str = ""  # Why it is not healthy; empty if it is.
    cluster_id: int = 0

    @property
    def free_bytes(self) -> int:
        return max(self.total_bytes - self.used_bytes, 0)


class CompactionCounts(NamedTuple):
    """What the compactions of one member have done since its start."""

    steps: float
    finished: float


class MinFree(NamedTuple):
    """How much a member must have to gain: so many bytes, or so many percent of its database."""

    amount: float
    is_percent: bool

    def is_reached(self, member: MemberState) -> bool:
        needed = self.amount * member.total_bytes / 100 if self.is_percent else self.amount
        return member.free_bytes >= needed


def parse_min_free(text: str) -> MinFree:
    """Return the value of --min-free: `10%`, `200MB`, `1GiB`. Raise ValueError."""
    match = _MIN_FREE.fullmatch(text)
    if match is None or (float(match[1]) > 100 if match[2] == "%" else match[2] not in _UNIT_BYTES):
        raise ValueError(f"invalid size {text!r}: give a percentage up to 100 or a size, such as 10% or 200MB")
    return MinFree(float(match[1]) * _UNIT_BYTES.get(match[2], 1), match[2] == "%")


def list_problems(members: Sequence[MemberState]) -> list[str]:
    """Return why it is not safe to stop a member for a while; empty if it is."""
    problems = [f"member[{member.endpoint}] {member.problem}" for member in members if member.problem]
    endpoints = [member.endpoint for member in members if not member.problem]
    balanced = sorted({endpoint for endpoint in endpoints if endpoints.count(endpoint) > 1})
    return problems + [f"several members answer at {endpoint} ({OWN_ADDRESS_ADVICE})" for endpoint in balanced]


def choose_next(members: Sequence[MemberState], done: Collection[int]) -> MemberState | None:
    """Return the next member, or None after the last one. Who leads may have changed since the last step."""
    left = [member for member in members if member.member_id not in done]
    return min(left, key=lambda member: member.is_leader, default=None)


def defragment(
    client: Client | ClusterAccess, *, min_free: str | int = "0", disarm: bool = False, log: AdminLog = DEFAULT_LOG
) -> dict[str, int]:
    """Defragment each member that has `min_free` to gain. Return the new sizes by endpoint. Raise AdminError."""
    access, least = access_of(client), parse_min_free(str(min_free))
    done: set[int] = set()
    awaited: set[int] = set()
    sizes = {}
    with access.new_client(access.endpoints) as cluster:
        members = _check_members(access, cluster, 0.0)
        for learner in _list_learners(cluster):
            log.info(f"Skipped etcd member[{learner}]: a learner cannot be defragmented")
        if _list_full(cluster):
            # Such a cluster takes no writes, and without them members do not report the space that a compaction freed.
            least = MinFree(0, False)
        while (member := choose_next(members, done)) is not None:
            if member.member_id not in awaited and not least.is_reached(member):
                awaited.add(member.member_id)
                _wait_for_compaction(access, member.endpoint, log)
                members = _check_members(access, cluster, HEALTHY_SECONDS)
                continue
            done.add(member.member_id)
            free, total = human_bytes(member.free_bytes), human_bytes(member.total_bytes)
            if not least.is_reached(member):
                log.info(f"Skipped etcd member[{member.endpoint}]: only {free} of {total} are free")
                continue
            sizes[member.endpoint] = after = _defragment(access, member)
            log.info(f"Finished defragmenting etcd member[{member.endpoint}]: {total} -> {human_bytes(after)}")
            members = _check_members(access, cluster, HEALTHY_SECONDS)
        if disarm:
            _disarm(cluster, log)
    return sizes


def _wait_for_compaction(access: ClusterAccess, endpoint: str, log: AdminLog) -> None:
    """A member reports too little free space until its compaction has ended."""
    deadline = time.monotonic() + COMPACTION_SECONDS
    first = last = _find_compaction(access, endpoint)
    while first and last:
        if time.monotonic() >= deadline:
            log.warn(f"etcd member[{endpoint}] is still compacting, so it may report too little free space")
            return
        time.sleep(LOOK_SECONDS)
        before, last = last, _find_compaction(access, endpoint)
        if last and last.steps != before.steps and last.finished - first.finished < COMPACTIONS_AWAITED_MAX:
            deadline = time.monotonic() + COMPACTION_SECONDS


def _find_compaction(access: ClusterAccess, endpoint: str) -> CompactionCounts | None:
    """Return None unless one runs. Upstream members lack the metric, and a proxy may not pass /metrics."""
    try:
        response = fetch_metrics(endpoint, access.ssl_context(), seconds=access.command_seconds)
    except NoMetrics:
        return None
    metrics = {name: values.get("", 0) for name, values in parse_metrics(response.body).items()}
    if metrics.get("etcdkit_compaction_inflight") != 1:
        return None
    return CompactionCounts(
        steps=metrics.get("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count", 0),
        finished=metrics.get("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count", 0),
    )


def _defragment(access: ClusterAccess, member: MemberState) -> int:
    identity = MemberIdentity(cluster_id=member.cluster_id, member_id=member.member_id)
    failure = f"failed to defragment etcd member[{member.endpoint}], and stopped: "
    with access.new_client([member.endpoint]) as client, request_errors(failure):
        _read_status(client, identity)
        # No time limit: the member would go on after it, and the next one would begin at the same time.
        client.maintenance.defragment(timeout=None)
        return _read_status(client, identity).dbSize


def _read_status(client: RpcClient, identity: MemberIdentity) -> rpc.StatusResponse:
    """Raise WrongMember unless the client's connection leads to this member alone."""
    for _ in range(STATUS_PROBES):
        status = client.maintenance.status()
        identity.check(status.header)
    return status


def _check_members(access: ClusterAccess, cluster: RpcClient, patience_seconds: float) -> list[MemberState]:
    """Return all voters, when all are healthy. Raise AdminError if that takes too long.

    Learners are no part of a majority, so their health does not matter here.
    """
    deadline = time.monotonic() + patience_seconds
    while True:
        try:
            listed = cluster.cluster.member_list()
            found = [member for member in listed.members if not member.isLearner]
            corrupt = {alarm.memberID for alarm in cluster.maintenance.alarms().alarms if alarm.alarm == rpc.CORRUPT}
            members = [_ask_member(access, member, listed, member.ID in corrupt) for member in found]
            problems = list_problems(members)
        except EtcdError as error:
            problems = [f"no member answers: {error}"]
        if not problems:
            return members
        if time.monotonic() >= deadline:
            separator = "\n  " if len(problems) > 1 else " "
            raise AdminError(separator.join(["not all members are healthy, so none is defragmented now:", *problems]))
        time.sleep(LOOK_SECONDS)


def _ask_member(
    access: ClusterAccess, member: rpc.Member, listed: rpc.MemberListResponse, is_corrupt: bool
) -> MemberState:
    """Return the member's state at the first endpoint where it answers; otherwise, the first failure."""
    if not member.clientURLs:
        return MemberState(member.ID, format_id(member.ID), problem="has never started")
    identity = MemberIdentity(cluster_id=listed.header.cluster_id, member_id=member.ID)
    failures: list[MemberState] = []
    mismatches: list[MemberState] = []
    for endpoint in _list_endpoints(member, listed.members, access.endpoints):
        try:
            return _read_state(access, endpoint, identity, is_corrupt)
        except WrongMember as error:
            problem = f"is not {member.name}: {error} ({OWN_ADDRESS_ADVICE})"
            mismatches.append(MemberState(member.ID, endpoint, problem=problem))
        except (EtcdError, AdminError) as error:
            failures.append(MemberState(member.ID, endpoint, problem=f"does not answer: {error}"))
    return failures[0] if failures else mismatches[0]


def _list_endpoints(member: rpc.Member, members: Sequence[rpc.Member], given: list[str]) -> list[str]:
    """Return where to look for a member. URLs that others advertise, too, come last: they may be load balancers."""
    of_others = {Endpoint(url).address for other in members if other.ID != member.ID for url in other.clientURLs}
    advertised = {Endpoint(url).address for url in member.clientURLs}
    endpoints = [*member.clientURLs, *(each for each in given if Endpoint(each).address not in advertised)]
    return sorted(endpoints, key=lambda each: Endpoint(each).address in of_others)


def _read_state(access: ClusterAccess, endpoint: str, identity: MemberIdentity, is_corrupt: bool) -> MemberState:
    problem = "has the alarm CORRUPT" if is_corrupt else ""
    with access.new_client([endpoint]) as client:
        status = _read_status(client, identity)
        if not status.leader:
            problem = "has no leader"
        with suppress(PermissionDenied):  # A member answers when it has applied what the cluster has agreed on.
            client.kv.get(HEALTH_KEY)
    is_leader = status.leader == identity.member_id
    return MemberState(
        identity.member_id, endpoint, is_leader, status.dbSize, status.dbSizeInUse, problem, identity.cluster_id
    )


def _list_learners(cluster: RpcClient) -> list[str]:
    """Return the endpoint of each learner, or its id if it has never started."""
    with request_errors("failed to list members: "):
        members = cluster.cluster.member_list().members
    return [next(iter(member.clientURLs), format_id(member.ID)) for member in members if member.isLearner]


def _list_full(cluster: RpcClient) -> list[int]:
    """Return the members that have raised NOSPACE."""
    with request_errors("failed to list alarms: "):
        alarms = cluster.maintenance.alarms().alarms
    return [alarm.memberID for alarm in alarms if alarm.alarm == rpc.NOSPACE]


def _disarm(cluster: RpcClient, log: AdminLog) -> None:
    """Disarm NOSPACE, and no other alarm."""
    for member_id in _list_full(cluster):
        with request_errors("failed to disarm NOSPACE: "):
            cluster.maintenance.disarm(member_id, rpc.NOSPACE)
        log.info(f"Disarmed NOSPACE of member {format_id(member_id)}")
