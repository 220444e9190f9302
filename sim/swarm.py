"""Varies the settings of a seed further: a focus, flags for each member, and ambushes.

With all settings drawn independently, few runs would have all that a rare state needs. So most seeds focus on one part
of the server: they get the requests, the limits and the faults that it needs, on top of their other settings.
"""

import random
from dataclasses import replace
from typing import Final

from sim.faults.cues import Cue, MemberAction, Rare
from sim.settings import (
    CAMPAIGN,
    CATCHUP_ENTRIES,
    CRASH,
    FULL_DISK,
    HANGING_DISK,
    LULL,
    MEMBERS,
    PARTITION,
    PAUSE,
    SLOW_APPLY,
    SLOW_LINK,
    SNAPSHOT_COUNTS,
    STALLED_LINK,
    STRAY_SNAPSHOT,
    STUTTER,
    TORN_WRITE,
    TRANSFER,
    VISITORS,
    Ambush,
    MemberFlags,
    Settings,
)

# Those that are named twice are twice as likely.
AIMED_TROUBLES: Final = (
    *(CRASH, TORN_WRITE, PARTITION, STALLED_LINK) * 2,
    *(PAUSE, HANGING_DISK, SLOW_APPLY, TRANSFER, CAMPAIGN, VISITORS, LULL, STRAY_SNAPSHOT, STUTTER),
)
# The cues that every run gives.
COMMON_ACTIONS: Final = (
    *(MemberAction.START, MemberAction.CAMPAIGN, MemberAction.VOTE, MemberAction.ELECTION),
    *(MemberAction.APPEND, MemberAction.COMMIT, MemberAction.READ, MemberAction.FORWARD),
)
# --heartbeat-interval and --election-timeout. All give the same shortest TTL, which the model relies on.
TIMINGS_MS: Final = ((100, 1000), (200, 1000), (140, 700), (250, 1250))


def vary(settings: Settings, rng: random.Random) -> Settings:
    ambushes = [_choose_ambush(rng, action) for action in rng.sample(COMMON_ACTIONS, rng.choice((0, 1, 2, 3)))]
    settings = replace(
        settings,
        ambushes=tuple(ambushes),
        rare_troubles=tuple(rng.sample(AIMED_TROUBLES, rng.choice((0, 2)))),
        checkpoint_seconds=rng.choice((0.3, 0.3, 1.0, 1.0, 2.5)),
        held_partition_share=rng.choice((0.3, 0.9)),
        voters_min=rng.choice((1, 2, 2, 3)),
        has_absent_members=rng.random() < 0.4,
        avoiding_leadership=rng.choice(((), (), (), (), (1,), (1, 2))),
        slow_disk_handover_seconds=rng.choice((0.0, 0.0, 0.0, 0.02)),
        spilled_after_entries=rng.choice((0, 0, 2, 10)),
        damage_check_seconds=2.0,
        has_short_timeouts=rng.random() < 0.2,
        poses_as_upstream=rng.random() < 0.1,
        option_share=rng.choice((0.0, 0.4, 0.8)),
        large_value_share=0.4 if rng.random() < 0.05 else 0.0,
        has_tight_memory=rng.random() < 0.3,
    )
    focus = rng.choice(
        (None, _focus_on_elections, _focus_on_snapshots, _focus_on_members, _focus_on_leases, _focus_on_store)
    )
    if focus is not None:
        # Faults mask each other, and long replays leave little time for the rest.
        fewer = tuple([trouble for trouble in settings.troubles if rng.random() < 0.5])
        settings = focus(replace(settings, troubles=fewer, replay_seconds=min(1.0, settings.replay_seconds)), rng)
    settings = replace(settings, flags=_choose_flags(settings, rng), has_changing_flags=rng.random() < 0.5)
    return _with_late_founders(settings, rng) if settings.members > 1 and rng.random() < 0.15 else settings


def _with_late_founders(settings: Settings, rng: random.Random) -> Settings:
    """A minority gets the founding entries from the leader. With the shipped limit, these fit into one message."""
    return replace(
        settings,
        late_founders=rng.randint(1, settings.members // 2),
        entries_per_message_bytes=1 << 20,
        ambushes=(*settings.ambushes, Ambush(Rare.FOUNDING_WRITE, (TORN_WRITE,), 0.1)),
    )


def _choose_ambush(rng: random.Random, cue: Cue, likely: tuple[str, ...] = ()) -> Ambush:
    """With `likely`, it strikes more often, and mostly with one of these."""
    troubles = (rng.choice(AIMED_TROUBLES), *rng.choices(likely or AIMED_TROUBLES, k=2))
    return Ambush(cue, troubles, rng.choice((0.3, 1.0) if likely else (1.0, 2.0, 4.0)))


def _add_faults(
    settings: Settings, rng: random.Random, troubles: tuple[str, ...], likely: dict[Cue, tuple[str, ...]]
) -> Settings:
    ambushes = [_choose_ambush(rng, cue, each) for cue, each in likely.items() if rng.random() < 0.7]
    return replace(settings, troubles=settings.troubles + troubles, ambushes=(*ambushes, *settings.ambushes[:1]))


def _focus_on_elections(settings: Settings, rng: random.Random) -> Settings:
    """Leaders come and go before much is replicated."""
    likely: dict[Cue, tuple[str, ...]] = {
        MemberAction.VOTE: (CRASH, CAMPAIGN),
        MemberAction.CAMPAIGN: (STUTTER,),
        MemberAction.ELECTION: (PARTITION, STALLED_LINK, HANGING_DISK),
    }
    return replace(
        _add_faults(settings, rng, (PARTITION, CAMPAIGN), likely),
        trouble_seconds=rng.choice((0.3, 0.6)),
        chaos_seconds=min(9.0, settings.chaos_seconds),
        has_quick_elections=True,
        held_partition_share=0.9,
    )


def _focus_on_snapshots(settings: Settings, rng: random.Random) -> Settings:
    """Followers fall behind a short log."""
    likely: dict[Cue, tuple[str, ...]] = {
        MemberAction.APPEND: (STRAY_SNAPSHOT,),
        MemberAction.COMMIT: (PARTITION, STALLED_LINK, SLOW_APPLY),
        MemberAction.SNAPSHOT_SAVE: (TORN_WRITE, PARTITION),
        MemberAction.SNAPSHOT_SEND: (STALLED_LINK, TRANSFER, CAMPAIGN),
        MemberAction.SNAPSHOT_RECEIVE: (TORN_WRITE, TORN_WRITE, HANGING_DISK, CAMPAIGN, FULL_DISK),
    }
    return replace(
        _add_faults(settings, rng, (PARTITION, CRASH), likely),
        members=max(3, settings.members),
        snapshot_count=rng.choice((3, 8)),
        catchup_entries=1,
        commit_seconds=min(0.05, settings.commit_seconds),
        read_share=0.2,
        think_seconds=min(0.1, settings.think_seconds),
        has_quick_elections=True,
        held_partition_share=0.9,
    )


def _focus_on_members(settings: Settings, rng: random.Random) -> Settings:
    """One change follows the other."""
    likely: dict[Cue, tuple[str, ...]] = {
        MemberAction.CHANGE_APPEND: (TORN_WRITE, TORN_WRITE, SLOW_APPLY, PARTITION, MEMBERS),
        MemberAction.CHANGE_APPLY: (MEMBERS, MEMBERS, MEMBERS, CRASH, CAMPAIGN),
        MemberAction.ELECTION: (MEMBERS,),
        Rare.UNAPPLIED_CHANGE: (CAMPAIGN,),
        Rare.SECOND_CHANGE_WRITE: (TORN_WRITE,),
        Rare.REMOVED_LEADER: (MEMBERS, VISITORS),
    }
    # A change needs a leader for several round trips, and more faults would leave none.
    troubles = tuple(rng.sample(settings.troubles, min(2, len(settings.troubles))))
    calmer = replace(settings, troubles=troubles, ambushes=(), loss=min(0.01, settings.loss))
    return replace(
        _add_faults(calmer, rng, (MEMBERS,) * 8, likely),
        trouble_seconds=0.4,
        chaos_seconds=9.0,
        think_seconds=rng.choice((0.2, 1.0)),  # each write records the commit index, which ends many rare states
    )


def _focus_on_leases(settings: Settings, rng: random.Random) -> Settings:
    """Clients keep leases alive while leaders are slow or replaced."""
    trouble = rng.choice((PARTITION, PARTITION, SLOW_LINK))
    if trouble == SLOW_LINK:  # a slow leader must stay for several round trips, and clients must wait for them
        settings = replace(settings, troubles=(), ambushes=(), rare_troubles=(), chaos_seconds=12.0, clients=8)
    likely: dict[Cue, tuple[str, ...]] = {
        MemberAction.KEEP_ALIVE: (trouble, trouble, trouble, SLOW_APPLY),
        MemberAction.LEASE_DECISION: (VISITORS, trouble, HANGING_DISK),
    }
    return replace(
        _add_faults(settings, rng, (trouble, trouble), likely),
        trouble_seconds=2.0,
        lease_share=0.8,
        has_lease_keepers=True,
        alarm_share=0.0,
        has_quick_elections=True,
        held_partition_share=0.9,
    )


def _focus_on_store(settings: Settings, rng: random.Random) -> Settings:
    """Many requests of all shapes succeed, and many watches see them: with permissions, large values or many keys."""
    likely: dict[Cue, tuple[str, ...]] = {
        MemberAction.COMPACTION: (CRASH, VISITORS, VISITORS),
        Rare.HALF_APPLIED_ENTRY: (VISITORS, VISITORS, STRAY_SNAPSHOT),
    }
    calmer = replace(settings, ambushes=(), rare_troubles=(), trouble_seconds=3.0, loss=0.0, reordering=0.0)
    if rng.random() < 0.5:
        calmer = replace(calmer, auth_share=0.15)
    else:
        calmer = replace(calmer, large_value_share=0.6)
    with_faults = _add_faults(calmer, rng, (CRASH,), likely)
    return replace(
        with_faults,
        ambushes=tuple([replace(each, rest_seconds=2.0) for each in with_faults.ambushes]),
        members=min(3, settings.members),
        chaos_seconds=6.0,
        clients=max(4, settings.clients),
        watchers=rng.choice((2, 6)),
        think_seconds=0.06,
        read_share=0.4,
        option_share=0.8,
        bulk_share=rng.choice((0.0, 0.0, 0.01)),
        compaction_share=rng.choice((0.0, 0.03, 0.08)),
        lease_share=rng.choice((0.0, 0.2)),
        has_lease_keepers=False,
        v2_share=0.0,
    )


def _choose_flags(settings: Settings, rng: random.Random) -> tuple[MemberFlags, ...]:
    """Half of the runs have the same flags on all members.

    The gate LeaseCheckpoint is always on for all, or for none: the guarantees assume that.
    """
    heartbeat_ms, election_ms = rng.choice(TIMINGS_MS)
    common = MemberFlags(
        heartbeat_interval_ms=heartbeat_ms,
        election_timeout_ms=election_ms,
        pre_vote=settings.pre_vote,
        fast_failover=rng.random() < 0.9,
        snapshot_count=settings.snapshot_count,
        snapshot_catchup_entries=settings.catchup_entries,
        enable_lease_checkpoint=settings.lease_checkpoints or rng.random() < 0.5,
        enable_lease_checkpoint_persist=settings.lease_checkpoints,
        compaction_batch_limit=3,
    )
    if rng.random() < 0.5:
        return (common,)
    return tuple([_vary_flags(common, rng) for _ in range(max(3, settings.members))])


def _vary_flags(common: MemberFlags, rng: random.Random) -> MemberFlags:
    if common.pre_vote:  # without it, a shorter timeout does what a faster clock does: see `choose_settings`
        heartbeat_ms, election_ms = rng.choice(TIMINGS_MS)
        common = replace(common, heartbeat_interval_ms=heartbeat_ms, election_timeout_ms=election_ms)
    return replace(
        common,
        pre_vote=common.pre_vote or rng.random() < 0.5,
        fast_failover=rng.random() < 0.7,
        snapshot_count=rng.choice((common.snapshot_count, rng.choice(SNAPSHOT_COUNTS))),
        snapshot_catchup_entries=rng.choice((common.snapshot_catchup_entries, rng.choice(CATCHUP_ENTRIES))),
        compaction_batch_limit=rng.choice((1, 3, 1000)),
        enable_lease_checkpoint_persist=(
            common.enable_lease_checkpoint_persist or (common.enable_lease_checkpoint and rng.random() < 0.5)
        ),
    )
