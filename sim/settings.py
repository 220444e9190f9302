"""Settings of a run, drawn from its seed: the size of the cluster, its timing, and which faults occur how often.

Each run has only some kinds of faults, at its own rates: some bugs show only if other faults are absent (swarm testing,
as in FoundationDB's and TigerBeetle's simulators).
"""

import random
from dataclasses import dataclass, replace
from typing import Final

from etcdkit.base.behavior import BEHAVIORS
from etcdkit.storage.commit_rules import BATCH_INTERVAL_SECONDS_DEFAULT, URGENT_SECONDS
from sim.faults.cues import Cue

# Share of runs with a single member.
ALONE_SHARE: Final = 0.07
# One of so many seeds has --auto-join: those that end in 9.
AUTO_JOIN_EVERY: Final = 10
# The seeds that end in this digit have upgrades and downgrades.
VERSIONS_DIGIT: Final = 7
# The seeds that end in this digit have corrupt stores.
CORRUPTION_DIGIT: Final = 3
# The seeds that end in this digit have failing disks.
FAILING_DISKS_DIGIT: Final = 1
# By the space guard. No run is long enough for the shipped number.
REVISIONS_KEPT: Final = 4

FOUNDED_AGAIN: Final = "founded again"
NEIGHBOUR: Final = "neighbour"

CRASH: Final = "crash"
TORN_WRITE: Final = "torn write"
PARTITION: Final = "partition"
PAUSE: Final = "pause"
SLOW_DISK: Final = "slow disk"
HANGING_DISK: Final = "hanging disk"
STOP: Final = "stop"
TRANSFER: Final = "transfer"
MEMBERS: Final = "members"
STORM: Final = "storm"
CAMPAIGN: Final = "campaign"
STALLED_LINK: Final = "stalled link"
SLOW_LINK: Final = "slow link"
SLOW_APPLY: Final = "slow apply"
STRAY_SNAPSHOT: Final = "stray snapshot"
FULL_DISK: Final = "full disk"
LULL: Final = "lull"
STUTTER: Final = "stutter"
VISITORS: Final = "visitors"
TROUBLES: Final = (
    CRASH,
    TORN_WRITE,
    PARTITION,
    PAUSE,
    SLOW_DISK,
    HANGING_DISK,
    STOP,
    TRANSFER,
    MEMBERS,
    STORM,
    CAMPAIGN,
    STALLED_LINK,
    SLOW_LINK,
    SLOW_APPLY,
    LULL,
)
SNAPSHOT_COUNTS: Final = (3, 8, 25, 10_000)
CATCHUP_ENTRIES: Final = (1, 1, 5, 20)


@dataclass(frozen=True, slots=True)
class Ambush:
    """See sim.ambushes."""

    cue: Cue
    troubles: tuple[str, ...]
    rest_seconds: float  # on average


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberFlags:
    """The `ServerSettings` that are drawn for each member."""

    heartbeat_interval_ms: int
    election_timeout_ms: int
    pre_vote: bool
    fast_failover: bool
    snapshot_count: int
    snapshot_catchup_entries: int
    enable_lease_checkpoint: bool
    compaction_batch_limit: int
    enable_lease_checkpoint_persist: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    members: int
    troubles: tuple[str, ...]
    trouble_seconds: float  # mean time between two faults
    chaos_seconds: float
    clients: int
    watchers: int
    keys: int
    value_bytes: int  # smallest value of a put: a write of several sectors can lose any of them
    think_seconds: float
    loss: float
    duplication: float
    reordering: float  # share of messages with a long delay
    delay_seconds: float
    sync_seconds: float
    is_disk_busy: bool  # every write goes through the disk thread
    commit_interval_seconds: float
    commit_seconds: float
    congested_steps: int  # the store takes no more writes while this many wait for a running commit
    snapshot_count: int
    catchup_entries: int
    entries_per_message_bytes: int
    inflight_messages: int
    pre_vote: bool
    check_quorum: bool  # always on in etcd; if off, leaders change often, and raft reaches rare states
    read_share: float
    compaction_share: float
    clock_skew: float
    v2_share: float = 0.0  # share of requests to the v2 API
    strict_reconfig_check: bool = True
    auto_compaction_seconds: float = 0.0  # history that a leader keeps when it compacts by itself; 0: it does not
    quota_records: int = 0  # the space guard keeps each store below so many records; 0: there is no quota
    has_reclaim_flag: bool = False  # clients write before a member has published itself, so none would set the mark
    lease_share: float = 0.0  # share of requests about leases
    has_lease_keepers: bool = False  # every third client only keeps leases alive
    alarm_share: float = 0.0
    auth_share: float = 0.0
    option_share: float = 0.0  # of reads and writes with options, and of transactions of any shape
    large_value_share: float = 0.0  # of puts
    bulk_share: float = 0.0  # of writes that put many keys
    has_tight_memory: bool = False  # watches that are behind must often wait for it
    spilled_after_entries: int = 0  # so many applied entries stay in memory; 0: all
    damage_check_seconds: float = 0.0  # mean time between two of them (sim.rules.damage); 0: none
    has_quick_elections: bool = False  # if the leader is cut off, another member stands for election at once
    has_short_timeouts: bool = False  # of requests; few faults last as long as the shipped ones
    poses_as_upstream: bool = False  # to each other, the members look like Go's etcd: they take no batches of leases
    lease_checkpoints: bool = False  # all members make and store them; otherwise `flags` decide
    checkpoint_seconds: float = 0.0  # 0: the shipped interval
    corruption_checks: bool = False
    flags: tuple[MemberFlags, ...] = ()  # the members take turns at them; they override the values above
    has_changing_flags: bool = False  # each start draws one of `flags`
    late_founders: int = 0  # so many start later, with an empty log, as with --initial-cluster-state=existing
    ambushes: tuple[Ambush, ...] = ()
    rare_troubles: tuple[str, ...] = ()  # for members that reach a rare state
    held_partition_share: float = 0.0  # of partitions that last until both sides have acted
    voters_min: int = 3  # the operator removes no voter below this number, as far as the leader knows
    has_absent_members: bool = False  # some added voters never start
    replay_seconds: float = 0.0  # the longest time that a process takes to apply the log that it finds at its start
    avoiding_leadership: tuple[int, ...] = ()  # the members with --avoid-leadership
    slow_disk_handover_seconds: float = 0.0
    founding_versions: tuple[str, ...] = ()  # --behave-as of each first member; with them, the versions change
    has_corrupt_stores: bool = False
    has_failing_disks: bool = False  # a torn write returns an error, instead of killing the process
    auto_join: bool = False  # the following count only with it
    later_machines: int = 0  # beyond the listed `members`
    has_twin: bool = False
    step_fault_share: float = 0.0  # share of the steps of --auto-join in which a fault strikes
    loses_quorum: bool = False
    has_late_volumes: bool = False  # disks are absent for a while, instead of wiped
    second_cluster: str = ""  # FOUNDED_AGAIN or NEIGHBOUR; see second_cluster.py

    def choose_flags(self, number: int, rng: random.Random) -> MemberFlags | None:
        if not self.flags:
            return None
        return rng.choice(self.flags) if self.has_changing_flags else self.flags[number % len(self.flags)]

    @property
    def election_seconds(self) -> list[float]:
        return [each.election_timeout_ms / 1000 for each in self.flags] or [1.0]

    @property
    def have_all_pre_vote(self) -> bool:
        return all(each.pre_vote for each in self.flags) if self.flags else self.pre_vote


def choose_settings(rng: random.Random) -> Settings:
    """Draw the settings of one run."""
    troubles = tuple([trouble for trouble in TROUBLES if rng.random() < 0.5])
    is_lossy = rng.random() < 0.5
    settings = Settings(
        members=rng.choice((3, 3, 5)),
        troubles=troubles,
        trouble_seconds=rng.choice((0.5, 1.0, 2.0)),
        chaos_seconds=rng.choice((6.0, 9.0, 12.0)),
        clients=rng.randrange(3, 9),
        watchers=rng.randrange(1, 4),
        keys=rng.randrange(2, 7),
        value_bytes=rng.choice((0, 0, 300, 1500)),
        think_seconds=rng.choice((0.03, 0.1, 0.2)),
        loss=rng.choice((0.01, 0.05, 0.15)) if is_lossy else 0.0,
        duplication=rng.choice((0.0, 0.05)) if is_lossy else 0.0,
        reordering=rng.choice((0.0, 0.02, 0.1)),
        delay_seconds=rng.choice((0.0005, 0.005, 0.03)),
        sync_seconds=rng.choice((0.0005, 0.005, 0.03)),
        is_disk_busy=rng.random() < 0.5,
        commit_interval_seconds=rng.choice((URGENT_SECONDS, BATCH_INTERVAL_SECONDS_DEFAULT, 2.0)),
        commit_seconds=rng.choice((0.0, 0.05, 0.3)),
        congested_steps=rng.choice((20, 1_000_000)),
        snapshot_count=rng.choice(SNAPSHOT_COUNTS),
        catchup_entries=rng.choice(CATCHUP_ENTRIES),
        entries_per_message_bytes=rng.choice((1, 200, 1 << 20)),
        inflight_messages=rng.choice((2, 8, 512)),
        pre_vote=rng.random() < 0.6,
        check_quorum=rng.random() < 0.7,
        read_share=rng.choice((0.2, 0.4, 0.8)),
        compaction_share=rng.choice((0.0, 0.02, 0.05)),
        clock_skew=rng.choice((0.0, 0.1, 0.3)),
    )
    if not settings.pre_vote:
        # Otherwise the member with the fastest clock always campaigns first, even if its log is too short to win.
        settings = replace(settings, clock_skew=min(settings.clock_skew, 0.1))
    # A single member has its own code path for writes: it applies entries before the WAL is synced.
    settings = replace(settings, members=1) if rng.random() < ALONE_SHARE else settings
    return replace(
        settings,
        v2_share=rng.choice((0.0, 0.0, 0.3)),
        strict_reconfig_check=rng.random() < 0.5,
        auto_compaction_seconds=rng.choice((0.0, 0.0, 2.0)),
        lease_share=rng.choice((0.0, 0.0, 0.3)),
        alarm_share=rng.choice((0.0, 0.0, 0.0, 0.03)),
        auth_share=rng.choice((0.0, 0.0, 0.0, 0.05)),
        lease_checkpoints=rng.random() < 0.5,
        corruption_checks=rng.random() < 0.5,
        has_lease_keepers=rng.random() < 0.5,
        has_quick_elections=rng.random() < 0.5,
        replay_seconds=rng.choice((0.0, 0.0, 0.0, 1.0, 3.0, 8.0)),
    )


def has_auto_join(seed: int) -> bool:
    return seed % AUTO_JOIN_EVERY == AUTO_JOIN_EVERY - 1


def with_auto_join(settings: Settings, rng: random.Random) -> Settings:
    """Return the settings of a run with --auto-join. It is longer and calmer, since each join takes seconds."""
    members = rng.choice((3, 3, 3, 5))
    settings = replace(
        settings,
        auto_join=True,
        has_short_timeouts=False,
        members=members,
        troubles=tuple([trouble for trouble in settings.troubles if trouble != MEMBERS]),
        ambushes=tuple([each for each in settings.ambushes if MEMBERS not in each.troubles][:2]),
        rare_troubles=(),
        trouble_seconds=max(1.0, 2 * settings.trouble_seconds),
        chaos_seconds=2 * settings.chaos_seconds,
        think_seconds=max(0.2, settings.think_seconds),
        # Otherwise a short log is replayed for longer than a join may take.
        replay_seconds=min(1.0, settings.replay_seconds),
        later_machines=rng.choice((0, 0, 1, 2)) if members == 3 else 0,
        has_twin=rng.random() < 0.3,
        step_fault_share=rng.choice((0.0, 0.15, 0.4)),
        loses_quorum=rng.random() < 0.15,
        avoiding_leadership=tuple(rng.sample(range(1, members + 1), rng.choice((0, 0, 1, members)))),
        slow_disk_handover_seconds=rng.choice((0.0, 0.02)),
    )
    return replace(
        settings,
        has_late_volumes=rng.random() < 0.4 and not settings.loses_quorum,
        second_cluster=rng.choice(("", "", FOUNDED_AGAIN, FOUNDED_AGAIN, NEIGHBOUR)),
    )


def has_corrupt_stores(seed: int) -> bool:
    return seed % 10 == CORRUPTION_DIGIT


def with_corrupt_stores(settings: Settings) -> Settings:
    """Return the settings of a run with self-repair. It needs restarts, and partitions for donors that lag."""
    return replace(
        settings,
        has_corrupt_stores=True,
        troubles=(*settings.troubles, CRASH, CRASH, PARTITION),
        replay_seconds=min(1.0, settings.replay_seconds),
    )


def has_failing_disks(seed: int) -> bool:
    return seed % 10 == FAILING_DISKS_DIGIT


def with_failing_disks(settings: Settings) -> Settings:
    """Return the settings of a run with disk errors. Disks also hang, so that writes of several leaders queue up."""
    return replace(
        settings,
        has_failing_disks=True,
        troubles=(*settings.troubles, *(TORN_WRITE, HANGING_DISK) * 2, CAMPAIGN, PARTITION),
    )


def with_quota(settings: Settings, rng: random.Random) -> Settings:
    """Return the settings of a run whose history would fill the quota. Its keys and the newest revisions must fit."""
    if settings.bulk_share or settings.large_value_share:
        return settings
    return replace(settings, quota_records=rng.choice((0, 40, 40, 80)), has_reclaim_flag=True)


def has_versions(seed: int) -> bool:
    return seed % 10 == VERSIONS_DIGIT


def with_versions(settings: Settings, rng: random.Random) -> Settings:
    """Return the settings of a run with upgrades and downgrades. It is longer and calmer: a step needs all members."""
    first = rng.randrange(len(BEHAVIORS))
    names = list(BEHAVIORS)[first : first + 2]
    return replace(
        settings,
        founding_versions=tuple([rng.choice(names) for _ in range(settings.members)]),
        trouble_seconds=3 * settings.trouble_seconds,
        ambushes=tuple([replace(each, rest_seconds=3 * each.rest_seconds) for each in settings.ambushes]),
        chaos_seconds=3 * settings.chaos_seconds,
        think_seconds=max(0.3, settings.think_seconds),
        replay_seconds=min(1.0, settings.replay_seconds),
        v2_share=0.0,
    )
