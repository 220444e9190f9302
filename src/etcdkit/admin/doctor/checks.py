"""The checks of `etcdctl doctor`: from the facts of a cluster to findings. No check reads anything itself."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from etcdkit.admin.doctor.facts import ClusterFacts, MemberFacts
from etcdkit.base.certificate_expiry import WARNING_SECONDS, format_expiry
from etcdkit.base.go_text import human_bytes
from etcdkit.base.ids import format_id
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
LEADER_CHANGES_HOURLY_MAX: Final = 3
# etcd's own warning has the same limit.
CLOCK_SECONDS_MAX: Final = 1.0

_REPLACE: Final = "etcdctl member remove {id}  # then add it again, with an empty data directory"
_REACH: Final = "etcdctl doctor --endpoints=ALL_MEMBERS  # from a machine that reaches them"


@dataclass(frozen=True, slots=True)
class Finding:
    text: str  # one sentence
    command: str  # what mends it
    is_critical: bool = False  # clients or data are harmed now


def check_quorum(facts: ClusterFacts) -> Iterator[Finding]:
    working = f"{facts.working_voters} of {len(facts.voters)} voters answer and have a leader"
    if not facts.members:
        yield Finding(f"No endpoint lists the members ({facts.list_error}).", "systemctl start etcd", True)
    elif facts.has_hidden_voters:
        yield Finding(f"The cluster has its majority, but only {working}.", _REACH)
    elif facts.may_fail < 0:
        command = "systemctl start etcd  # on the missing members; if their disks are lost: etcd --force-new-cluster"
        yield Finding(f"Only {working}, and the cluster needs {facts.quorum}.", command, True)
    elif facts.may_fail == 0:
        command = "systemctl start etcd  # on the missing members"
        if facts.working_voters == len(facts.voters):
            command = "etcd --auto-join --initial-cluster=ALL_MEMBERS  # on new machines, until there are 3 voters"
        yield Finding(f"No member may fail: {working}.", command)


def check_members(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if not each.endpoint:
            command = f"etcdctl member remove {format_id(each.member.ID)}  # unless you start it"
            yield Finding(f"Member {each.name} was added, but has never started.", command)
        elif not each.answers:
            text = f"Member {each.name} does not answer at {each.endpoint} ({each.error})."
            yield Finding(text, _REACH if facts.has_hidden_voters else f"systemctl restart etcd  # on {each.name}")
        elif not each.has_leader and facts.may_fail >= 0:
            peers = " ".join(shlex.quote(f"{url}/version") for other in facts.members for url in other.member.peerURLs)
            yield Finding(f"Member {each.name} has no leader, but the others have.", f"curl {peers}  # on {each.name}")


def check_lag(facts: ClusterFacts) -> Iterator[Finding]:
    """Compare with what was committed before the member was asked, so that new writes do not count as lag."""
    committed = max((each.status.raftIndex for each in facts.members if each.status is not None), default=0)
    for each in facts.members:
        if each.later_status is not None and (lag := committed - each.later_status.raftAppliedIndex) > LAG_ENTRIES_MAX:
            command = f"systemctl restart etcd  # on {each.name}, if its network and disk are fine and the lag stays"
            yield Finding(f"Member {each.name} is {lag:,} entries behind.", command)


def check_hashes(facts: ClusterFacts) -> Iterator[Finding]:
    """Hashes are comparable between the same two revisions; revisions, between members that rest at the same entry."""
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
        odd = [each for each, value in group if value != usual] if 2 * count > len(group) else []
        values = ", ".join(f"{each.name}: {value}" for each, value in group)
        command = _REPLACE.format(id=format_id(odd[0].member.ID) if len(odd) == 1 else "ID_OF_THE_WRONG_ONE")
        yield Finding(f"The members have different {what} ({values}).", command, True)
        return


def _is_at_rest(first: rpc.StatusResponse, later: rpc.StatusResponse) -> bool:
    indexes = {first.raftIndex, first.raftAppliedIndex, later.raftIndex, later.raftAppliedIndex}
    return len(indexes) == 1 and first.header.revision == later.header.revision


def check_alarms(facts: ClusterFacts) -> Iterator[Finding]:
    if any(alarm.alarm == rpc.NOSPACE for alarm in facts.alarms):
        command = f"{_compaction(facts)} && etcdctl defrag --cluster --rolling --disarm"
        yield Finding("The alarm NOSPACE is raised, so the cluster refuses writes.", command, True)
    if any(alarm.alarm == rpc.CORRUPT for alarm in facts.alarms):
        # Disarming comes last: before the repair, it would let clients read the wrong data.
        command = "etcdctl endpoint hashkv --cluster  # replace the member that differs, then: etcdctl alarm disarm"
        yield Finding("The alarm CORRUPT is raised, so the cluster refuses reads and writes.", command, True)


def check_quota(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if each.status is not None and each.status.dbSize > QUOTA_SHARE_MAX * (quota := _quota(each)) > 0:
            text = f"The store of {each.name} has {human_bytes(each.status.dbSize)}; its quota is {human_bytes(quota)}."
            yield Finding(text, f"etcd --quota-backend-bytes={2 * quota}  # on all members; or delete keys")


def check_space(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if each.status is None:
            continue
        size, free = each.status.dbSize, each.status.dbSize - each.status.dbSizeInUse
        if 2 * free > size and (free > GAIN_BYTES_MIN or free > _quota(each) / 10 > 0):
            text = f"The store of {each.name} has {human_bytes(size)}, of which {human_bytes(free)} are unused."
            yield Finding(text, "etcdctl defrag --cluster --rolling --min-free=50%")


def _quota(each: MemberFacts) -> int:
    """Return its quota in bytes; 0 or less if it has none, or does not tell it."""
    return int(each.metric("etcd_server_quota_backend_bytes") or (each.status.dbSizeQuota if each.status else 0))


def check_history(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        if each.status is not None and each.compacted_revision == 0:
            revision = each.status.header.revision
            if revision - (each.metric("etcd_debugging_mvcc_keys_total") or 0) > OLD_REVISIONS_MAX:
                command = f"{_compaction(facts)}  # and start the members with --auto-compaction-retention=1h"
                yield Finding(f"The history of {revision:,} revisions was never compacted.", command)
            return


def _compaction(facts: ClusterFacts) -> str:
    revisions = [each.status.header.revision for each in facts.members if each.status is not None]
    compacted = [each.compacted_revision or 0 for each in facts.members]
    # A large store takes longer than the usual timeout. A second compaction at the same revision is an error, too.
    # Either would end a chain of commands.
    command = f"etcdctl compaction --physical --command-timeout=1h {max(revisions)}"
    return command if max(revisions) > max(compacted) else "true"


def check_syncs(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        buckets = each.metrics.get("etcd_disk_wal_fsync_duration_seconds_bucket", {})
        total = int(buckets.get("+Inf", 0))
        slow = total - int(buckets.get(SYNC_SECONDS_MAX, total))
        if slow >= SLOW_SYNCS_MIN and slow > SLOW_SYNCS_SHARE_MAX * total:
            text = f"Of the {total:,} syncs of {each.name}, {slow:,} took more than {SYNC_SECONDS_MAX} s."
            yield Finding(text, f"etcd --wal-dir=DIR  # move member/wal of {each.name} to a faster disk of its own")


def check_leader_changes(facts: ClusterFacts) -> Iterator[Finding]:
    for each in facts.members:
        # The first leader that a member sees counts as a change.
        changes = int(each.metric("etcd_server_leader_changes_seen_total") or 0) - 1
        ahead = each.clock_offset[0] if each.clock_offset else 0
        minutes = max(facts.now + ahead - (each.metric("process_start_time_seconds") or 0), 60) / 60
        if changes > LEADER_CHANGES_HOURLY_MAX * max(minutes / 60, 1):
            text = f"Member {each.name} has seen the leader change {changes} times in {minutes:,.0f} min."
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
        command = "etcd --behave-as=VERSION  # or that version of Go's etcd: finish the upgrade or the downgrade"
        yield Finding(f"The members have different versions ({shown}).", command)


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
            yield Finding(text, "mv NEW_FILE FILE  # issue a new one; Go's etcd needs a restart for a CA", has_expired)


def check_authentication(facts: ClusterFacts) -> Iterator[Finding]:
    if urls := [url for each in facts.members for url in each.open_urls]:
        text = f"Clients need neither a password nor a certificate at {', '.join(urls)}."
        command = "etcdctl user add root && etcdctl user grant-role root root"
        yield Finding(text, f"{command}  # give each client a user, or it is locked out; then: etcdctl auth enable")


CHECKS: Final[dict[str, Callable[[ClusterFacts], Iterator[Finding]]]] = {
    "quorum": check_quorum,
    "members": check_members,
    "lag": check_lag,
    "hashes": check_hashes,
    "alarms": check_alarms,
    "quota": check_quota,
    "space": check_space,
    "history": check_history,
    "syncs": check_syncs,
    "leader-changes": check_leader_changes,
    "clocks": check_clocks,
    "versions": check_versions,
    "certificates": check_certificates,
    "authentication": check_authentication,
}
