"""Findings for facts that a test cannot cause in seconds; real clusters: tests/e2e/doctor/test_doctor.py."""

import pytest

from etcdkit.admin.doctor.checks import CHECKS, check_is_complete, check_space
from etcdkit.admin.doctor.facts import ClusterFacts, Hash, MemberFacts
from etcdkit.admin.doctor.roles import RoleView
from etcdkit.admin.doctor.split_brain import LogReading, describe_split
from etcdkit.pb import rpc_pb2 as rpc

NOW = 10**9
START = "process_start_time_seconds"
GUARD = "etcdkit_space_guard_percent"
SYNCS = "etcd_disk_wal_fsync_duration_seconds_bucket"
CHANGES = "etcd_server_leader_changes_seen_total"
COMPACTIONS = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"
LAST_COMPACTION = "etcd_debugging_mvcc_db_compaction_last"


def member(number=1, metrics=None, first=None, *, leader=1, term=2):
    def labelled(values):
        return {name: value if isinstance(value, dict) else {"": value} for name, value in values.items()}

    status = rpc.StatusResponse(header=rpc.ResponseHeader(revision=50_000), leader=leader, raftTerm=term)
    metrics = {START: NOW - 10**7, **(metrics or {})}
    return MemberFacts(
        member=rpc.Member(ID=number, name=f"m{number}"),
        endpoint=f"m{number}:2379",
        status=status,
        later_status=status,
        metrics=labelled(metrics),
        first_metrics=labelled(metrics | (first or {})),
    )


def cluster(*members):
    return ClusterFacts(now=NOW, endpoints=["a:1"], flags={}, checks=list(CHECKS), members=list(members), alarms=[])


@pytest.mark.parametrize(
    ("differs", "hashes", "is_found"),
    [(1, [None, None], True), (1, [7, None], True), (1, [7, 7], False), (0, [None, None], False)],
)
def test_a_difference_that_the_leader_has_found(differs, hashes, is_found):
    facts = cluster(member(1, {"etcdkit_comparison_differs": {"2": differs}}), member(2))
    for each, value in zip(facts.members, hashes, strict=True):
        each.hash = value and Hash(1, 50_000, value)
    assert [finding.is_critical for finding in CHECKS["hashes"](facts)] == [True] * is_found


def syncs(fast, slow):
    return {SYNCS: {"0.064": fast, "+Inf": fast + slow}}


@pytest.mark.parametrize(
    ("check", "metrics", "first", "is_found"),
    [
        ("syncs", syncs(10**7, 6), syncs(10**7, 0), True),  # fast for months, and slow now
        ("syncs", syncs(1006, 900), syncs(1000, 900), False),  # slow long ago
        ("syncs", syncs(1006, 900) | {START: NOW - 600}, syncs(1000, 900), True),
        ("leader-changes", {"etcdkit_leader_changes_last_hour": 4, CHANGES: 5}, {}, True),
        ("leader-changes", {"etcdkit_leader_changes_last_hour": 0, CHANGES: 10**5}, {}, False),
        ("leader-changes", {CHANGES: 10**5}, {}, False),
        ("leader-changes", {CHANGES: 3}, {CHANGES: 2}, True),
        ("leader-changes", {CHANGES: 5, START: NOW - 600}, {}, True),
        ("history", {COMPACTIONS: 1, LAST_COMPACTION: NOW}, {}, True),  # once, by hand
        ("history", {COMPACTIONS: 90, LAST_COMPACTION: NOW - 200}, {}, False),  # as Kubernetes does
        ("history", {COMPACTIONS: 90, LAST_COMPACTION: NOW - 10**5}, {}, True),
        ("history", {"etcdkit_auto_compaction_enabled": 1}, {}, False),
        ("history", {"etcd_debugging_mvcc_compact_revision": 45_000}, {}, False),
        ("disk", {"etcdkit_disk_free_bytes": 9, "etcdkit_defrag_needed_bytes": 10}, {}, True),
        ("disk", {"etcdkit_disk_free_bytes": 10, "etcdkit_defrag_needed_bytes": 10}, {}, False),
        ("versions", {"etcdkit_build_info": {"h2": 1}}, {}, True),
        ("versions", {"etcdkit_build_info": {"nghttp2": 1}}, {}, False),
        ("disk", {}, {}, False),
        ("disk", {"etcdkit_self_repair_unconfirmed": 1}, {}, True),
        ("disk", {"etcdkit_self_repair_unconfirmed": 0}, {}, False),
        ("disk", {"etcdkit_self_repair_last_timestamp_seconds": NOW - 10**5}, {}, True),
        ("disk", {"etcdkit_self_repair_last_timestamp_seconds": NOW - 10**6}, {}, False),
    ],
)
def test_what_the_metrics_mean(check, metrics, first, is_found):
    assert len(list(CHECKS[check](cluster(member(1, metrics, first))))) == is_found


@pytest.mark.parametrize(
    ("metrics", "advice"),
    [
        ({GUARD: 0}, "--reclaim-space-at-percent=100"),
        ({GUARD: 100}, "--quota-backend-bytes=2000"),
        ({GUARD: 100, "etcdkit_quota_lowered": 1}, "enlarge it"),
        ({GUARD: 100, "etcdkit_space_guard_can_reclaim": 1}, None),
    ],
)
def test_a_nearly_full_store_is_a_finding_unless_the_space_guard_will_make_room(metrics, advice):
    full = member(1, {"etcd_server_quota_backend_bytes": 1000} | metrics)
    full.status.dbSize = 950

    assert [advice in each.command for each in CHECKS["quota"](cluster(full))] == ([True] if advice else [])


@pytest.mark.parametrize(("other", "is_found"), [({GUARD: 0}, True), ({GUARD: 100}, False), ({}, False)])
def test_members_whose_space_guards_differ(other, is_found):
    assert len(list(CHECKS["quota"](cluster(member(1, {GUARD: 100}), member(2, other))))) == is_found


@pytest.mark.parametrize(("index", "is_found"), [(9, False), (11, False), (12, True), (500, True)])
def test_a_member_that_is_behind_a_promotion_does_not_disagree(index, is_found):
    facts = cluster(member(1), member(2), member(3))
    facts.role_views = [
        RoleView(name="m1", applied_before=10, applied_after=12, voter_ids={1, 2, 3}, learner_ids=set()),
        RoleView(name="m2", applied_before=index, applied_after=index + 5, voter_ids={1, 2}, learner_ids={3}),
    ]

    assert len(list(CHECKS["agreement"](facts))) == is_found


@pytest.mark.parametrize(("first", "last"), [(0, 0), (0, 7), (7, 0), (3, 7)])
def test_calls_that_keep_waiting_show_the_largest_client(first, last):
    waiting = "etcdkit_memory_budget_waiting_calls"
    metrics = {waiting: {"lists": last, "calls": 0}, "etcdkit_memory_budget_largest_client_bytes": {"::1": 40e6}}

    found = CHECKS["quota"](cluster(member(1, metrics, {waiting: {"lists": first}})))

    expected = "7 calls wait for the memory budget of m1; the client at '::1' holds most, 40 MB."
    assert [finding.text for finding in found] == ([expected] if first and last else [])


def test_a_disk_that_cannot_be_asked_is_not_fine():
    facts = cluster(member(1, {"etcdkit_disk_free_bytes": 0, "etcdkit_defrag_needed_bytes": 0}))
    [finding] = check_is_complete(facts, [])
    assert finding.command.endswith("--skip=disk")


@pytest.mark.parametrize("view", [{"leader": 2}, {"term": 3}])
def test_members_that_disagree_twice_are_no_election(view):
    facts = cluster(member(1), member(2, **view))
    [finding] = CHECKS["agreement"](facts)
    assert finding.is_critical and "different leaders" in finding.text

    facts.members[0].later_status = facts.members[1].status
    assert not list(CHECKS["agreement"](facts))


def test_a_member_that_catches_up_has_an_older_term():
    facts = cluster(member(1, term=3), member(2))
    facts.members[0].status.raftAppliedIndex = 100
    assert not list(CHECKS["agreement"](facts))


def test_an_endpoint_with_a_member_list_of_its_own():
    """As after --force-new-cluster on one of them: the id of the cluster stays."""
    facts = cluster(member(1))
    facts.member_lists = {"a:1": [1], "b:1": [1, 2, 3]}
    [finding] = CHECKS["agreement"](facts)
    assert finding.is_critical


def reading(endpoint, index, *, member_id=1, has_committed=True, cluster_id=7):
    ids = {"cluster_id": cluster_id, "member_id": member_id}
    return LogReading(endpoint=endpoint, commit_index=index, has_committed=has_committed, **ids)


@pytest.mark.parametrize("member_id", [1, 2])
@pytest.mark.parametrize("other", range(7, 14))
def test_separate_logs_are_found_whichever_is_longer(other, member_id):
    assert describe_split([reading("a", 10), reading("b", other, member_id=member_id), reading("a", 11)])


@pytest.mark.parametrize(
    ("second", "is_found"),
    [
        (reading("b", 11), False),
        (reading("b", 11, member_id=2), False),
        (reading("b", 10, has_committed=False), False),
        (reading("b", 3, member_id=2, has_committed=False), False),  # a learner, or a member that is cut off
        (reading("b", 3, has_committed=False), True),  # a copy of the member
        (reading("b", 11, cluster_id=8), True),
    ],
)
def test_what_one_log_can_show(second, is_found):
    assert bool(describe_split([reading("a", 10), second, reading("a", 12)])) == is_found


@pytest.mark.parametrize(
    ("endpoint", "advertised", "is_local"),
    [
        ("127.0.0.1:2379", "http://localhost:2379", True),
        ("unix:///run/etcd", "https://[::1]:2379", True),
        ("127.0.0.1:2379", "http://0.0.0.0:2379", False),
        ("127.0.0.1:2379", "http://localhost.example:2379", False),
        ("10.0.0.1:2379", "http://localhost:2379", False),
    ],
)
def test_a_lone_member_is_local_only_if_all_its_addresses_are(endpoint, advertised, is_local):
    facts = cluster(member(1))
    facts.endpoints = [endpoint]
    facts.members[0].member.clientURLs.append(advertised)
    assert facts.is_lone_local_member == is_local
    facts.members.append(member(2))
    assert not facts.is_lone_local_member


def test_a_cluster_that_commits_nothing_has_no_working_voter():
    facts = cluster(member(1), member(2), member(3))
    facts.alarms = None
    for each in facts.members:
        each.commit_error = "context deadline exceeded"
    [finding] = CHECKS["commits"](facts)
    assert finding.is_critical and facts.working_voters == 0


def test_a_flag_is_advised_as_a_variable_if_the_shell_has_that():
    facts = cluster(member(1))
    facts.flags, facts.variables = {"cacert": "/my ca", "user": "root", "key": ""}, {"ETCDCTL_ENDPOINTS"}
    assert facts.etcdctl() == "ETCDCTL_ENDPOINTS=m1:2379 etcdctl --cacert='/my ca' --user=root"


@pytest.mark.parametrize(
    ("other", "is_found"),
    [
        ([(5, True), (5, True)], False),
        ([(4, True), (6, True)], False),  # users change meanwhile
        ([(5, False), (5, True)], False),
        ([(4, True), (4, True)], True),
        ([(6, True), (6, True)], True),
        ([(5, False), (5, False)], True),
    ],
)
def test_members_with_different_users(other, is_found):
    facts = cluster(member(1), member(2))
    facts.members[0].auth_states, facts.members[1].auth_states = [(5, True), (5, True)], other
    assert [finding.is_critical for finding in CHECKS["hashes"](facts)] == [True] * is_found


@pytest.mark.parametrize(("later", "is_found"), [(5, True), (6, False)])  # with 6, the user was added meanwhile
def test_different_users_at_one_auth_revision(later, is_found):
    facts = cluster(member(1), member(2))
    one, other = facts.members
    one.auth_states, one.auth_names = [(5, True), (5, True)], ([b"root"], [])
    other.auth_states, other.auth_names = [(5, True), (later, True)], ([b"alice", b"root"], [])
    assert len(list(CHECKS["hashes"](facts))) == is_found


@pytest.mark.parametrize(("applied", "free", "is_found"), [(10, 15e6, True), (10, 30e6, False), (9000, 15e6, False)])
def test_a_follower_without_room_for_a_snapshot(applied, free, is_found):
    leader, follower = member(1), member(2, {"etcdkit_disk_free_bytes": free, "etcdkit_defrag_needed_bytes": 2e6})
    leader.status.dbSizeInUse, leader.status.raftIndex, follower.status.raftAppliedIndex = 9_000_000, 9000, applied
    texts = [finding.text for finding in CHECKS["disk"](cluster(leader, follower))]
    assert texts == ["The disk of m2 has 15 MB free; catching up by a snapshot needs 21 MB."] * is_found


def test_a_full_cluster_without_one_voter_is_not_advised_a_rolling_defragmentation():
    facts = cluster(member(1), member(2), member(3, leader=0))
    facts.alarms = [rpc.AlarmMember(alarm=rpc.NOSPACE)]
    [finding] = CHECKS["alarms"](facts)
    etcdctl = "etcdctl --endpoints=m1:2379,m2:2379"
    assert f"; {etcdctl} --command-timeout=1h defrag && {etcdctl} alarm disarm  #" in finding.command


def test_a_missing_permission_is_not_advised_a_longer_timeout():
    facts = cluster(member(1))
    facts.note_unchecked("the hash of m1: etcdserver: permission denied", "hashes")
    [finding] = check_is_complete(facts, [])
    assert finding.command.startswith("etcdctl --endpoints=a:1 --user=root doctor")


@pytest.mark.parametrize(("is_learner", "command"), [(False, "defrag --cluster --rolling"), (True, "etcdutl defrag")])
def test_a_learner_is_defragmented_offline(is_learner, command):
    sparse = member(2)
    sparse.member.isLearner, sparse.status.dbSize, sparse.status.dbSizeInUse = is_learner, 2**31, 2**20

    [finding] = check_space(cluster(member(1), sparse))

    assert command in finding.command
