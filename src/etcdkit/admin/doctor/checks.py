"""The checks of `etcdctl doctor`: from the facts of a cluster to findings. No check reads anything itself."""

from collections import Counter
from collections.abc import Callable, Iterator
from itertools import permutations
from typing import Final

from etcdkit.admin.doctor import advice
from etcdkit.admin.doctor.facts import METRIC_CHECKS, ClusterFacts, MemberFacts
from etcdkit.admin.doctor.facts import Finding as Finding
from etcdkit.admin.doctor.roles import find_differences
from etcdkit.admin.doctor.standby import check_standby
from etcdkit.base.certificates.expiry import WARNING_SECONDS, format_expiry
from etcdkit.base.disk.space import reserve_for
from etcdkit.base.display.quorum_advice import RECOVER_QUORUM
from etcdkit.base.errors import PermissionDenied, UserEmpty
from etcdkit.base.go.text import human_bytes
from etcdkit.base.ids import format_id
from etcdkit.base.standby import STANDBY_NAME
from etcdkit.pb import rpc_pb2 as rpc

# A member under load is some hundred entries behind; at 5,000 it refuses requests or needs a snapshot.
LAG_ENTRIES_MAX: Final = 1000
QUOTA_SHARE_MAX: Final = 0.8
# A defragmentation is worth its pause if it frees half of the file, and this much or a tenth of the quota.
GAIN_BYTES_MIN: Final = 100_000_000
OLD_REVISIONS_MAX: Final = 10_000
# A bucket of the histogram. With slower syncs, heartbeats of 100 ms are late.
SYNC_SECONDS_MAX: Final = "0.064"
SLOW_SYNCS_SHARE_MAX: Final = 0.01
SLOW_SYNCS_MIN: Final = 20  # fewer happen on any disk, for example during a start
SLOW_SYNCS_IN_SURVEY_MIN: Final = 4  # of at least survey.SYNC_PROBES
LEADER_CHANGES_HOURLY_MAX: Final = 3
REPAIR_NOTICE_SECONDS: Final = 7 * 24 * 3600
# etcd's own warning has the same limit.
CLOCK_SECONDS_MAX: Final = 1.0

# The name of the findings about checks that could not run. They cannot be skipped.
NOT_CHECKED: Final = "not-checked"

_START: Final = "process_start_time_seconds"
_GUARD: Final = "etcdkit_space_guard_percent"
_WAITING: Final = "etcdkit_memory_budget_waiting_calls"
_START_MISSING: Final = "systemctl start etcd  # on the missing members"
_REGAIN_QUORUM: Final = f"{_START_MISSING}; if they run, look at their disks and the network. {RECOVER_QUORUM}"
_REQUIRE_PEER_CERTIFICATES: Final = (
    "etcd --peer-client-cert-auth --peer-trusted-ca-file=CA --peer-cert-file=CERT --peer-key-file=KEY"
    "  # on all members, each after a `member update` to https as its peer URL"
)
_SHOW_WAIT: Final = "systemctl status etcd  # on {}: it shows the current reason, and the member goes on by itself"
_LOOK_AT_DISKS: Final = "iostat -x 1 5  # on {}: a disk hangs or is too slow, or the members cannot reach each other"


def check_quorum(facts: ClusterFacts) -> Iterator[Finding]:
    leader, command = "a leader", _START_MISSING
    if stuck := [each.name for each in facts.voters if each.commit_error]:
        leader, command = "a leader that commits", _LOOK_AT_DISKS.format(", ".join(stuck))
    answering = f"{facts.answering_voters} of {len(facts.voters)} voters answer"
    working = f"{facts.working_voters} of {len(facts.voters)} voters answer and have {leader}"
    if not facts.members:
        yield _describe_silence(facts)
    elif facts.has_hidden_voters:
        yield Finding(f"The cluster has a quorum, but only {working}.", command if stuck else advice.reach_all(facts))
    elif facts.answering_voters < facts.quorum:
        text = f"Only {answering}, and the cluster needs {facts.quorum}."
        yield Finding(text, _REGAIN_QUORUM, True)
    elif facts.may_fail < 0:
        text = f"{answering}, but only {facts.working_voters} have {leader}, and the cluster needs {facts.quorum}."
        network = f"{advice.reach_peers(facts)}  # on each member: start those that are down, and mend the network"
        yield Finding(text, command if stuck else network, True)
    elif facts.may_fail == 0 and not facts.split:  # New members would only enlarge one of the sides.
        if facts.working_voters == len(facts.voters):
            command = "etcd --auto-join --initial-cluster=ALL_MEMBERS  # on new machines, until there are 3 voters"
            command = next((finding.command for finding in check_learners(facts)), command)
        yield Finding(f"No member may fail: {working}.", command)


def _describe_silence(facts: ClusterFacts) -> Finding:
    """No endpoint lists the members. With authentication that needs a login, which needs a quorum."""
    if led := [endpoint for endpoint, has_leader in facts.leader_by_endpoint.items() if has_leader]:
        text = f"{', '.join(led)} runs and has a leader, but completes no request ({facts.list_error})."
        return Finding(text, _LOOK_AT_DISKS.format("all members"), True)
    if facts.wait_reasons:
        endpoint = min(facts.wait_reasons)
        return Finding(f"{endpoint} is starting: {facts.wait_reasons[endpoint]}.", _SHOW_WAIT.format(endpoint), True)
    if facts.leader_by_endpoint:
        text = f"{', '.join(facts.leader_by_endpoint)} runs, but has no leader: it cannot reach a quorum."
        command = "systemctl start etcd  # on the other members; if they run, look at the network"
        return Finding(text, f"{command}. {RECOVER_QUORUM}", True)
    command = _REGAIN_QUORUM if facts.may_have_survivor else advice.FIND_MEMBERS
    return Finding(f"No endpoint lists the members ({facts.list_error}).", command, True)


def check_commits(facts: ClusterFacts) -> Iterator[Finding]:
    stuck = [each for each in facts.voters if each.commit_error]
    if stuck and facts.alarms is None:
        text = f"The cluster has a leader, but commits nothing ({stuck[0].commit_error})."
        yield Finding(text, _LOOK_AT_DISKS.format("all members"), True)
        return
    for each in stuck:
        text = f"Member {each.name} has a leader, but completes no write ({each.commit_error})."
        yield Finding(text, _LOOK_AT_DISKS.format(each.name))


def check_agreement(facts: ClusterFacts) -> Iterator[Finding]:
    if facts.split:  # It explains all other differences.
        yield Finding(f"Split brain: {facts.split}.", advice.unite_clusters(facts), True)
        return
    for each in facts.members:
        if each.other_cluster:
            text = f"At {each.endpoint} of member {each.name}, {each.error}; this is {format_id(facts.cluster_id)}."
            others = [other for other in facts.voters if other.status]
            yield Finding(text, advice.compare_data(facts, each, others), True)
    # An election between the answers of two members is over at the second reading.
    first = {each.name: (each.status.leader, each.status.raftTerm) for each in facts.members if each.status}
    views = {each.name: (it.leader, it.raftTerm) for each in facts.members if (it := each.later_status) and it.leader}
    views = {name: view for name, view in views.items() if view == first[name]}
    steady = [each.later_status for each in facts.members if each.later_status and each.name in views]
    if any(_contradicts(one, other) for one in steady for other in steady):
        shown = ", ".join(f"{name}: {format_id(leader)} in term {term}" for name, (leader, term) in views.items())
        command = f"{advice.reach_peers(facts)}  # on each member: mend the network; if it is fine, restart the member"
        yield Finding(f"The members have different leaders ({shown}).", command, True)
    yield from _compare_member_lists(facts)
    yield from _compare_roles(facts)


def _compare_member_lists(facts: ClusterFacts) -> Iterator[Finding]:
    if len({tuple(ids) for ids in facts.member_lists.values()}) < 2:
        return
    shown = "; ".join(f"{url}: {' '.join(map(format_id, ids))}" for url, ids in facts.member_lists.items())
    command = f"{advice.reach_peers(facts)}  # on each member: one is cut off, and has missed a change of the members"
    # One that still commits may be new, and missing only from an old list.
    known = {each.member.ID for each in facts.members} | {it.member_id for it in facts.log_readings if it.has_committed}
    if former := [url for url, member_id in facts.member_by_endpoint.items() if member_id not in known]:
        command = f"systemctl stop etcd  # at {', '.join(former)}: no longer a member. Keep its data; drop the endpoint"
    yield Finding(f"The endpoints list different members ({shown}).", command, True)


def _contradicts(one: rpc.StatusResponse, other: rpc.StatusResponse) -> bool:
    """The term is that of the last applied entry, so it may be lower at a member that catches up."""
    is_behind = one.raftAppliedIndex < other.raftAppliedIndex
    return one.leader != other.leader or (one.raftTerm < other.raftTerm and not is_behind)


def _compare_roles(facts: ClusterFacts) -> Iterator[Finding]:
    differences = [found for found in find_differences(facts.role_views) if found.is_certain]
    for each in facts.members:
        if own := [found for found in differences if found.member_id == each.member.ID]:
            as_voter = ", ".join(sorted({found.as_voter.name for found in own}))
            as_learner = ", ".join(sorted({found.as_learner.name for found in own}))
            text = f"Member {each.name} is a voter for {as_voter}, but a learner for {as_learner}: writes can be lost."
            # All members apply a removal alike, whichever side is right.
            command = f"{facts.etcdctl()} member remove {format_id(each.member.ID)}"
            command += "  # back up each member first; then add it again with --learner, without its data"
            yield Finding(text, advice.after_quorum(facts, command), True)


def check_members(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if not each.endpoint:
            command = f"{facts.etcdctl()} member remove {format_id(each.member.ID)}  # unless you start it"
            command = advice.after_quorum(facts, command)
            if facts.has_lost_quorum and not each.member.isLearner:
                command = advice.start_added(facts, each)
            yield Finding(f"Member {each.name} was added, but has never started.", command)
        elif reason := facts.wait_reasons.get(each.endpoint):
            yield Finding(f"Member {each.name} is starting: {reason}.", _SHOW_WAIT.format(each.name))
        elif not each.answers:
            text = f"Member {each.name} does not answer at {each.endpoint} ({each.error})."
            # If a given endpoint is silent, that may be the member's own.
            is_unasked = each.is_misaddressed and set(facts.endpoints) <= set(facts.member_by_endpoint)
            is_hidden = facts.has_hidden_voters or is_unasked
            command = advice.reach_all(facts) if is_hidden else f"systemctl restart etcd  # on {each.name}"
            if not (each.other_cluster and facts.wants("agreement")):
                yield Finding(text, command)
        elif not each.has_leader and facts.may_fail >= 0:
            command = f"{advice.reach_peers(facts)}  # on {each.name}"
            yield Finding(f"Member {each.name} has no leader, but the others have.", command)


def check_learners(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        is_future_voter = each.member.isLearner and each.member.name != STANDBY_NAME
        if is_future_voter and each.has_leader and facts.lag_of(each) <= LAG_ENTRIES_MAX:
            command = f"{facts.etcdctl()} member promote {format_id(each.member.ID)}"
            text = f"Learner {each.name} has caught up, and waits for its promotion."
            yield Finding(text, advice.after_quorum(facts, command))


def check_lag(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if (lag := facts.lag_of(each)) > LAG_ENTRIES_MAX:
            command = f"systemctl restart etcd  # on {each.name}, if its network and disk are fine and the lag stays"
            yield Finding(f"Member {each.name} is {lag:,} entries behind.", command)


def check_hashes(facts: ClusterFacts) -> Iterator[Finding]:
    """Hashes are comparable between the same two revisions; revisions, between members that rest at the same entry."""
    if facts.split:  # No side can replace the members of another one.
        return
    yield from _compare_users(facts)
    groups: dict[str, list[tuple[MemberFacts, int]]] = {}
    for each in facts.members:
        if each.hash is not None:
            what = f"hashes of revisions {max(each.hash.first, 1)} to {each.hash.last}"
            groups.setdefault(what, []).append((each, each.hash.value))
        if each.status is not None and each.later_status is not None and _is_at_rest(each.status, each.later_status):
            what = f"revisions after entry {each.status.raftAppliedIndex}"
            groups.setdefault(what, []).append((each, each.status.header.revision))
    for what, group in groups.items():
        usual, count = Counter(value for _, value in group).most_common(1)[0]
        if count == len(group):
            continue
        odd = next(each for each, value in group if value != usual)
        values = ", ".join(f"{each.name}: {value}" for each, value in group)
        command = advice.compare_data(facts, odd, [each for each, value in group if value == usual])
        yield Finding(f"The members have different {what} ({values}).", command, True)
        return
    yield from _report_own_comparison(facts)


def _report_own_comparison(facts: ClusterFacts) -> Iterator[Finding]:
    """The leader also compares learners, and members that cannot be reached from here."""
    for each, other in permutations(facts.members, 2):
        is_equal_now = each.hash is not None and each.hash == other.hash
        if each.metrics.get("etcdkit_comparison_differs", {}).get(format_id(other.member.ID)) and not is_equal_now:
            text = f"At its last comparison, {each.name} has found that {other.name} has different data."
            yield Finding(text, advice.compare_data(facts, other, [each]), True)
            return


def _compare_users(facts: ClusterFacts) -> Iterator[Finding]:
    """The state only grows. So even while users change, no second reading is below a first one of another member."""
    read = [each for each in facts.members if len(each.auth_states) == 2]
    for one, other in permutations(read, 2):
        is_comparable = len({*one.auth_states, *other.auth_states}) == 1 and one.auth_names and other.auth_names
        if one.auth_states[0] > other.auth_states[1] or (is_comparable and one.auth_names != other.auth_names):
            shown = ", ".join(f"{it.name}: {it.auth_states[1][0]}{' off' * (not it.auth_states[1][1])}" for it in read)
            lists = "; ".join(f"{facts.etcdctl(each.endpoint)} user list" for each in (one, other))
            text = f"The members have different users, roles or passwords (auth revisions: {shown})."
            yield Finding(text, f"{lists}  # and `role list`. Choose a side; {advice.REPLACE_MEMBERS}", True)
            return


def _is_at_rest(first: rpc.StatusResponse, later: rpc.StatusResponse) -> bool:
    indexes = {first.raftIndex, first.raftAppliedIndex, later.raftIndex, later.raftAppliedIndex}
    return len(indexes) == 1 and first.header.revision == later.header.revision


def check_alarms(facts: ClusterFacts) -> Iterator[Finding]:
    raised, etcdctl = {alarm.alarm for alarm in facts.alarms or ()}, facts.etcdctl()
    if rpc.NOSPACE in raised:
        command = f"{etcdctl} defrag --cluster --rolling --disarm"
        if facts.working_voters < len(facts.voters):  # --rolling would refuse. `alarm disarm` ends CORRUPT, too.
            disarm = "" if rpc.CORRUPT in raised else f" && {etcdctl} alarm disarm"
            command = f"{facts.etcdctl(timeout='1h')} defrag{disarm}  # and defragment the others when they are back"
        revision = max(each.status.header.revision for each in facts.members if each.status is not None)
        # A second compaction at the same revision is an error. A large store takes longer than the usual timeout.
        if all(each.metric("etcd_debugging_mvcc_compact_revision") != revision for each in facts.members):
            command = f"{facts.etcdctl(timeout='1h')} compaction --physical {revision}; {command}"
        yield Finding("The alarm NOSPACE is raised, so the cluster refuses writes.", command, True)
    if rpc.CORRUPT in raised:
        # Disarming comes last: before the repair, it would let clients read the wrong data.
        command = f"{etcdctl} endpoint hashkv --cluster  # {advice.REPLACE_MEMBERS}; then: {etcdctl} alarm disarm"
        yield Finding("The alarm CORRUPT is raised, so the cluster refuses reads and writes.", command, True)


def check_quota(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        size, quota = each.status.dbSize if each.status else 0, _quota(each)
        if size > QUOTA_SHARE_MAX * quota > 0 and not each.metric("etcdkit_space_guard_can_reclaim"):
            text = f"The store of {each.name} has {human_bytes(size)}; its quota is {human_bytes(quota)}."
            command = f"etcd --quota-backend-bytes={2 * quota}  # on all members; or delete keys"
            if each.metric("etcdkit_quota_lowered"):
                command = (
                    f"df -h DATA_DIR  # on {each.name}: its volume limits the quota, so enlarge it; or delete keys"
                )
            yield Finding(text, command + _name_guard(each))
        # Not a check of its own: an existing --skip of all checks that need metrics must stay complete.
        yield from _check_memory_budget(facts, each)
    percents = {each.name: found for each in facts.members if (found := each.metric(_GUARD)) is not None}
    if len(set(percents.values())) > 1:
        listed = ", ".join(f"{name} has {percent:.0f}" for name, percent in percents.items())
        text = f"The members differ in --reclaim-space-at-percent, and any of them can drop history: {listed}."
        yield Finding(
            text, f"etcd --reclaim-space-at-percent={max(percents.values()):.0f}  # on all members; or 0 on all"
        )


def _name_guard(each: MemberFacts) -> str:
    """Return what to add to the advice for a member that keeps all history."""
    return (
        "; or drop the oldest history when needed: --reclaim-space-at-percent=100" if each.metric(_GUARD) == 0 else ""
    )


def _check_memory_budget(facts: ClusterFacts, each: MemberFacts) -> Iterator[Finding]:
    """Calls must wait in both readings, because a short burst is normal."""
    first, last = (sum(found.get(_WAITING, {}).values()) for found in (each.first_metrics, each.metrics))
    if not (first and last):
        return
    text = f"{last:.0f} calls wait for the memory budget of {each.name}"
    for address, size in each.metrics.get("etcdkit_memory_budget_largest_client_bytes", {}).items():
        text += f"; the client at {address!r} holds most, {human_bytes(int(size))}"
    command = f"{facts.etcdctl(each.endpoint)} top  # or raise the memory limit and --memory-budget-bytes"
    yield Finding(f"{text}.", command)


def check_space(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if each.status is None:
            continue
        size, free = each.status.dbSize, each.status.dbSize - each.status.dbSizeInUse
        if 2 * free > size and (free > GAIN_BYTES_MIN or free > _quota(each) / 10 > 0):
            text = f"The store of {each.name} has {human_bytes(size)}, of which {human_bytes(free)} are unused."
            command = advice.after_quorum(facts, f"{facts.etcdctl()} defrag --cluster --rolling --min-free=50%")
            if each.member.isLearner:  # It refuses the request.
                command = f"etcdutl defrag --data-dir=DATA_DIR  # on {each.name}, while it is stopped"
            yield Finding(text, command)


def check_disk(facts: ClusterFacts) -> Iterator[Finding]:
    """Go's members do not tell how much room they have."""
    size = max((each.status.dbSizeInUse for each in facts.members if each.status and each.is_leader), default=0)
    for each in facts.members:
        free, needed = (int(each.metric(f"etcdkit_{name}_bytes") or 0) for name in ("disk_free", "defrag_needed"))
        work = "a defragmentation"
        if needed and size and facts.lag_of(each) > LAG_ENTRIES_MAX:  # The file, and the store that is made of it.
            needed, work = max((needed, work), (2 * size + reserve_for(size), "catching up by a snapshot"))
        if free < needed:
            text = f"The disk of {each.name} has {human_bytes(free)} free; {work} needs {human_bytes(needed)}."
            yield Finding(text, f"df -h DATA_DIR  # on {each.name}: remove other files, or make the disk larger")
        if facts.now - (each.metric("etcdkit_self_repair_last_timestamp_seconds") or 0) < REPAIR_NOTICE_SECONDS:
            text = f"Member {each.name} has repaired corrupt or lost files in the last week; its disk may be failing."
            yield Finding(text, f"dmesg --level=err,warn  # on {each.name}: check the disk, also with smartctl -a")
        if each.metric("etcdkit_self_repair_unconfirmed"):
            text = f"No witness has confirmed the repaired store of {each.name}. Start all members, or check its data."
            yield Finding(text, f"touch DATA_DIR/member/accept-store  # on {each.name}, if its data is right")


def _quota(each: MemberFacts) -> int:
    """Return its quota in bytes; 0 or less if it has none, or does not tell it."""
    return int(each.metric("etcd_server_quota_backend_bytes") or (each.status.dbSizeQuota if each.status else 0))


def check_history(facts: ClusterFacts) -> Iterator[Finding]:
    """One compaction by hand is no cure. Kubernetes compacts again and again, and a member with a retention will."""
    for each in facts.members:
        if each.status is None or not each.is_leader or not each.metrics:
            continue
        compactions = each.metric("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count") or 0
        is_regular = compactions > 1 and each.is_recent("etcd_debugging_mvcc_db_compaction_last", facts.now)
        kept = each.status.header.revision - max(int(each.metric("etcd_debugging_mvcc_compact_revision") or 0), 0)
        old = kept - (each.metric("etcd_debugging_mvcc_keys_total") or 0)
        if old > OLD_REVISIONS_MAX and not (is_regular or each.compacts_by_itself or each.has_retention_flag):
            text = f"The history has {kept:,} revisions, and nothing seems to compact it regularly."
            command = "etcd --auto-compaction-retention=1h  # on all members; or as long as you need it"
            yield Finding(text, command + _name_guard(each))


def check_syncs(facts: ClusterFacts) -> Iterator[Finding]:
    name = "etcd_disk_wal_fsync_duration_seconds_bucket"
    for each in facts.members:
        counts = [
            (*(each.count_in_survey(name, bound) for bound in ("+Inf", SYNC_SECONDS_MAX)), SLOW_SYNCS_IN_SURVEY_MIN)
        ]
        if each.is_recent(_START, facts.now) and (buckets := each.metrics.get(name)):
            counts.append((int(buckets["+Inf"]), int(buckets.get(SYNC_SECONDS_MAX, buckets["+Inf"])), SLOW_SYNCS_MIN))
        for total, fast, slow_min in counts:
            if (slow := total - fast) >= slow_min and slow > SLOW_SYNCS_SHARE_MAX * total:
                text = f"Of the last {total:,} syncs of {each.name}, {slow:,} took more than {SYNC_SECONDS_MAX} s."
                yield Finding(text, f"etcd --wal-dir=DIR  # move member/wal of {each.name} to a faster disk of its own")
                break


def check_leader_changes(facts: ClusterFacts) -> Iterator[Finding]:
    """Go's members count only since their start. Of an older one, only the changes during the survey are recent."""
    name = "etcd_server_leader_changes_seen_total"
    for each in facts.members:
        changes = each.metric("etcdkit_leader_changes_last_hour")
        if changes is None and each.is_recent(_START, facts.now):
            changes = (each.metric(name) or 0) - 1  # The first leader that a member sees counts as a change.
        if changes is None and (changes := each.count_in_survey(name)):
            text = f"Member {each.name} has seen the leader change while it was examined."
        elif changes > LEADER_CHANGES_HOURLY_MAX:
            text = f"Member {each.name} has seen the leader change {changes:.0f} times in the last hour."
        else:
            continue
        yield Finding(text, "etcd --heartbeat-interval=250 --election-timeout=2500  # on all members")
        return


def check_clocks(facts: ClusterFacts) -> Iterator[Finding]:
    offsets = [(each.name, each.clock_offset) for each in facts.members if each.clock_offset is not None]
    if offsets:
        ahead, (least, _) = max(offsets, key=lambda pair: pair[1][0])
        behind, (_, most) = min(offsets, key=lambda pair: pair[1][1])
        if least - most > CLOCK_SECONDS_MAX:
            text = f"The clock of {ahead} is at least {least - most:,.0f} s ahead of that of {behind}."
            yield Finding(text, f"timedatectl set-ntp true  # on {ahead} and {behind}")


def check_versions(facts: ClusterFacts) -> Iterator[Finding]:
    """Only the minor version: ours announces one patch version, whichever its Go neighbours have."""
    versions = [(each.name, ".".join(each.status.version.split(".")[:2])) for each in facts.members if each.status]
    if len({version for _, version in versions}) > 1:
        shown = ", ".join(f"{name}: {version}" for name, version in versions)
        command = "etcd --behave-as=VERSION  # or that version of upstream etcd: finish the upgrade or the downgrade"
        yield Finding(f"The members have different versions ({shown}).", command)
    for each in facts.members:
        if each.metric("etcdkit_installation_replaced"):
            text = f"The program files of {each.name} were replaced while it ran: restart this member."
            yield Finding(text, f"systemctl restart etcd  # on {each.name}; it cannot send snapshots or defragment")
        if "h2" in each.metrics.get("etcdkit_build_info", {}):
            text = f"Member {each.name} serves HTTP/2 in pure Python (h2), which is too slow for production."
            command = f"journalctl -u etcd | grep 'HTTP/2 runs in pure Python'  # on {each.name}: follow that advice"
            yield Finding(text, command)


def check_certificates(facts: ClusterFacts) -> Iterator[Finding]:
    """One finding for each date: the same certificate is usually seen in several places."""
    places: dict[int, list[str]] = {}
    for owner, expiries in (("", facts.expiries), *((f" of {each.name}", each.expiries) for each in facts.members)):
        for place, expiry in expiries.items():
            places.setdefault(expiry, []).append(place + owner)
    for expiry in sorted(places):
        if expiry - facts.now < WARNING_SECONDS:
            has_expired = expiry <= facts.now
            verb = "expired" if has_expired else "expires"
            text = f"A certificate {verb} at {format_expiry(expiry)}: {', '.join(sorted(places[expiry]))}."
            yield Finding(text, "mv NEW_FILE FILE  # issue a new one; upstream needs a restart for a CA", has_expired)


def check_authentication(facts: ClusterFacts) -> Iterator[Finding]:
    if names := [each.name for each in facts.members if each.metric("etcdkit_root_password_unused")]:
        text = f"Authentication is off, although --initial-root-password-file is set on {', '.join(names)}."
        command = f"{facts.etcdctl()} auth enable  # or remove that flag, if the cluster is meant to be open"
        yield Finding(text, advice.after_quorum(facts, command), is_critical=True)
    elif urls := [url for each in facts.members for url in each.open_urls]:
        text = f"Clients need neither a password nor a certificate at {', '.join(urls)}."
        etcdctl = facts.etcdctl()
        command = f"{etcdctl} user add root && {etcdctl} user grant-role root root"
        command += f"  # give each client a user, or it is locked out; then: {etcdctl} auth enable"
        yield Finding(text, advice.after_quorum(facts, command))
    elif urls := [url for each in facts.members for url in each.open_raft_urls]:
        text = f"Anyone can act as a member, and so access all data, at the peer port {', '.join(urls)}."
        command = f"{_REQUIRE_PEER_CERTIFICATES}; or behind a firewall: etcd --trust-peer-network"
        yield Finding(text, command, is_critical=True)
    elif urls := [url for each in facts.members for url in each.open_peer_urls]:
        text = f"The peer port serves keys without a password or a certificate at {', '.join(urls)}."
        yield Finding(text, _REQUIRE_PEER_CERTIFICATES)
    if urls := [url for each in facts.members for url in each.open_v2_urls]:
        command = "etcd --client-cert-auth --trusted-ca-file=CA  # on all members, with https; or restrict v2's guest"
        yield Finding(f"The v2 API serves keys without a password or a certificate at {', '.join(urls)}.", command)


def check_is_complete(facts: ClusterFacts, found: list[Finding]) -> Iterator[Finding]:
    """Report the checks that could not run. If members fail, the findings about that stand for what they hide."""
    if not facts.members and not facts.wants("quorum"):
        yield _describe_silence(facts)
    unchecked = dict(facts.unchecked)
    has_cause = any(each.check in ("members", "commits", "agreement") for each in found)
    if facts.members and not has_cause and not (facts.wants("quorum") and facts.may_fail < 0):
        unchecked |= dict(_list_unseen(facts))
    for what, checks in sorted(unchecked.items()):
        if checks:
            cure = {"user": "root"} if what.endswith((PermissionDenied.text, UserEmpty.text)) else {"timeout": "1m"}
            command = f"{facts.etcdctl(*facts.endpoints, **cure)} doctor  # or accept it: --skip={','.join(checks)}"
            yield Finding(f"Could not check {what}.", command)


def _list_unseen(facts: ClusterFacts) -> Iterator[tuple[str, list[str]]]:
    """Yield what has not answered, with the checks that need it."""
    for each in facts.members:
        if each.status is None and each.endpoint:
            needs = ["agreement", "quota", "space", "versions", "authentication"]
            needs += [] if each.member.isLearner else ["commits", "hashes"]
            needs += [] if each.metrics else ["learners", "lag", *METRIC_CHECKS]
            yield f"the status of {each.name}: {each.error}", facts.wants(*dict.fromkeys(needs))
        elif each.status is not None and not each.has_leader:
            yield f"member {each.name}: it has no leader", facts.wants("commits", "agreement", "members", "learners")
        if each.metric("etcdkit_defrag_needed_bytes") == 0:
            yield f"the disk of {each.name}: it cannot read its free space", facts.wants("disk")
    if facts.standby and facts.standby.member.isLearner and facts.standby.follows is None:
        yield "whether the standby follows: it or the voters have not answered", facts.wants("standby")
    if facts.alarms is None:
        yield "the cluster: it has committed no request", facts.wants("alarms", "syncs")
    if not any(each.is_leader for each in facts.members):
        yield "the leader: it has not answered", facts.wants("history")


CHECKS: Final[frozendict[str, Callable[[ClusterFacts], Iterator[Finding]]]] = frozendict(
    {
        "quorum": check_quorum,
        "commits": check_commits,
        "agreement": check_agreement,
        "members": check_members,
        "learners": check_learners,
        "standby": check_standby,
        "lag": check_lag,
        "hashes": check_hashes,
        "alarms": check_alarms,
        "quota": check_quota,
        "space": check_space,
        "disk": check_disk,
        "history": check_history,
        "syncs": check_syncs,
        "leader-changes": check_leader_changes,
        "clocks": check_clocks,
        "versions": check_versions,
        "certificates": check_certificates,
        "authentication": check_authentication,
    }
)
