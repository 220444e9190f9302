"""What a planted bug is, and settings of runs that give certain bugs a chance to show."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

from etcdkit.sim.faults import Faults
from etcdkit.sim.settings import (
    CAMPAIGN,
    CRASH,
    HANGING_DISK,
    MEMBERS,
    PARTITION,
    STOP,
    TORN_WRITE,
    Settings,
    choose_settings,
)


@dataclass(frozen=True, slots=True)
class Patch:
    owner: Any  # a class or a module
    name: str
    wrong: Callable[..., Any]


def usual(seed: int) -> Settings:
    """Slow replays are left out: they take the time in which other bugs can show."""
    return replace(choose_settings(random.Random(seed)), replay_seconds=0.0)


def churning(seed: int) -> Settings:
    """Leaders come and go before much is replicated."""
    return replace(
        usual(seed),
        members=3,
        troubles=(CRASH, CAMPAIGN, PARTITION),
        trouble_seconds=0.2,
        chaos_seconds=8.0,
        clients=8,
        watchers=1,
        think_seconds=0.03,
        read_share=0.2,
        loss=0.05,
        reordering=0.1,
        delay_seconds=0.05,
        entries_per_message_bytes=1,
        snapshot_count=10_000,
        pre_vote=False,
        check_quorum=False,
    )


def dueling(seed: int) -> Settings:
    """Candidates meet in one term, their requests are late or come twice, and voters crash in between."""
    return replace(
        churning(seed),
        members=5,
        troubles=(CRASH, CAMPAIGN),
        trouble_seconds=0.15,
        clients=3,
        read_share=0.9,
        duplication=0.2,
        reordering=0.3,
        delay_seconds=0.03,
    )


def torn(seed: int) -> Settings:
    """Few writes, many of them torn, and the power goes before the next."""
    return replace(
        usual(seed),
        members=3,
        troubles=(TORN_WRITE,),
        trouble_seconds=0.8,
        chaos_seconds=16.0,
        clients=3,
        watchers=1,
        think_seconds=0.1,
        read_share=0.9,
        loss=0.0,
        duplication=0.0,
        reordering=0.0,
        delay_seconds=0.005,
        snapshot_count=10_000,
        pre_vote=True,
        check_quorum=True,
        has_lease_keepers=False,
    )


def torn_wide(seed: int) -> Settings:
    """As `torn`, and each write has several sectors, of which any may be lost."""
    return replace(torn(seed), value_bytes=1500, read_share=0.3, entries_per_message_bytes=1 << 20)


def hanging(seed: int) -> Settings:
    """Writes wait for disks that hang, while leaders change and snapshots wait for a store that is slow."""
    return replace(
        usual(seed),
        members=3,
        troubles=(HANGING_DISK, CAMPAIGN, PARTITION),
        trouble_seconds=0.5,
        chaos_seconds=12.0,
        clients=6,
        think_seconds=0.05,
        read_share=0.2,
        loss=0.1,
        reordering=0.0,
        delay_seconds=0.03,
        is_disk_busy=True,
        commit_interval_seconds=0.1,
        commit_seconds=1.0,
        congested_steps=1_000_000,
        snapshot_count=4,
        catchup_entries=20,
        entries_per_message_bytes=1,
        inflight_messages=512,
        has_lease_keepers=False,
        has_quick_elections=False,
        pre_vote=False,
        check_quorum=False,
    )


def stopping(seed: int) -> Settings:
    """Members stop in order and read their logs again, snapshots are frequent, disks hang."""
    return replace(
        usual(seed),
        members=3,
        troubles=(HANGING_DISK, CAMPAIGN, STOP),
        trouble_seconds=0.7,
        chaos_seconds=16.0,
        clients=8,
        watchers=1,
        think_seconds=0.03,
        read_share=0.2,
        loss=0.0,
        reordering=0.1,
        duplication=0.0,
        delay_seconds=0.005,
        is_disk_busy=True,
        commit_interval_seconds=0.1,
        commit_seconds=0.0,
        snapshot_count=8,
        catchup_entries=20,
    )


def alone(seed: int) -> Settings:
    """One member that applies while its disk is at work, and loses its power."""
    return replace(usual(seed), members=1, troubles=(CRASH, TORN_WRITE), trouble_seconds=0.5, is_disk_busy=False)


def reading(seed: int) -> Settings:
    """Many reads and no troubles, so that some reads come between the slices of a write."""
    return replace(
        usual(seed), troubles=(), chaos_seconds=1.0, clients=8, think_seconds=0.002, read_share=0.6, loss=0.0
    )


def divided(seed: int) -> Settings:
    """Old leaders are asked while new ones are written to."""
    return replace(
        usual(seed),
        troubles=(PARTITION,),
        trouble_seconds=1.0,
        clients=8,
        think_seconds=0.05,
        read_share=0.5,
        check_quorum=False,
    )


def quiet(seed: int) -> Settings:
    """Only keys, few writes, and a network that loses nothing."""
    return replace(
        usual(seed),
        members=3,
        chaos_seconds=8.0,
        watchers=1,
        keys=2,
        read_share=0.9,
        loss=0.0,
        reordering=0.0,
        delay_seconds=0.005,
        sync_seconds=0.005,
        check_quorum=False,
        pre_vote=False,
        v2_share=0.0,
        lease_share=0.0,
        alarm_share=0.0,
        auth_share=0.0,
        compaction_share=0.0,
    )


def overtaken(seed: int) -> Settings:
    """A new leader is elected at once. The old one's clients mostly read: a write would keep them waiting."""
    return replace(
        quiet(seed),
        troubles=(PARTITION,),
        trouble_seconds=0.7,
        clients=10,
        think_seconds=0.05,
        has_quick_elections=True,
    )


def divided_five(seed: int) -> Settings:
    """An old leader may keep one follower, while the three others elect a new one."""
    return replace(overtaken(seed), members=5)


def overtaken_and_lagging(seed: int) -> Settings:
    """A follower applies late, so it needs the new leader's index to answer right."""
    return replace(
        overtaken(seed),
        trouble_seconds=1.5,
        chaos_seconds=16.0,
        read_share=0.8,
        commit_interval_seconds=0.1,
        commit_seconds=0.3,
        congested_steps=2,
    )


def rushing(seed: int) -> Settings:
    """Members campaign while their disks hang, and lose their power."""
    return replace(
        quiet(seed),
        troubles=(HANGING_DISK, CAMPAIGN, CAMPAIGN, CRASH),
        trouble_seconds=0.3,
        chaos_seconds=16.0,
        clients=1,
        think_seconds=1.0,
        is_disk_busy=True,
    )


def replaying(seed: int) -> Settings:
    """All members restart, and one leads during its long replay, while another is far behind."""
    return replace(
        quiet(seed),
        troubles=(CRASH,),
        trouble_seconds=3.0,
        chaos_seconds=16.0,
        clients=4,
        think_seconds=0.05,
        read_share=0.2,
        replay_seconds=8.0,
        snapshot_count=25,
        catchup_entries=1,
        commit_interval_seconds=0.1,
        v2_share=0.3,
        lease_share=0.3,
        has_lease_keepers=True,
    )


def divided_growing(seed: int) -> Settings:
    """An old leader may keep a learner."""
    return replace(overtaken(seed), troubles=(PARTITION, MEMBERS), strict_reconfig_check=False)


@dataclass(frozen=True, slots=True)
class Bug:
    """`world` returns settings that give the bug a chance to show; `first`: the seed to begin with."""

    faults: Faults = field(default_factory=Faults)
    patch: Patch | None = None
    world: Callable[[int], Settings] | None = usual  # None: exactly the run of `make sim`
    first: int = 0

    @contextmanager
    def planted(self) -> Iterator[None]:
        if self.patch is None:
            yield
            return
        owner, name = self.patch.owner, self.patch.name
        right = getattr(owner, name)
        setattr(owner, name, self.patch.wrong)
        try:
            yield
        finally:
            setattr(owner, name, right)
