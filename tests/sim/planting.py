"""What a planted bug is, and settings of runs that give certain bugs a chance to show."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

from etcdkit.sim.faults import Faults
from etcdkit.sim.run import run_seed
from etcdkit.sim.settings import (
    CAMPAIGN,
    CRASH,
    HANGING_DISK,
    PARTITION,
    TORN_WRITE,
    Settings,
    choose_settings,
)
from tests.sim.scripted import ScriptedRun

# So many that chance does not decide: a script shows its bug in most seeds, random faults in about a third.
SCRIPTED_SEEDS_MAX = 20
RANDOM_SEEDS_MAX = 500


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


def alone(seed: int) -> Settings:
    """One member that applies while its disk is at work, and loses its power."""
    return replace(usual(seed), members=1, troubles=(CRASH, TORN_WRITE), trouble_seconds=0.5, is_disk_busy=False)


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


@dataclass(frozen=True, slots=True)
class Bug:
    """It shows under the faults of its `script`, or else under random ones with the settings that `world` returns."""

    faults: Faults = field(default_factory=Faults)
    patch: Patch | None = None
    world: Callable[[int], Settings] | None = usual  # None: exactly the run of `make sim`
    script: Callable[[ScriptedRun], None] | None = None

    def find_fault(self, seed: int) -> str:
        with self.planted():
            if self.script:
                return ScriptedRun(self.script, seed, self.faults).find_fault()
            return run_seed(seed, faults=self.faults, settings=self.world(seed) if self.world else None).fault

    def hunt(self) -> str:
        """Return the first seed that shows the bug, with its fault; nothing if none does."""
        for seed in range(SCRIPTED_SEEDS_MAX if self.script else RANDOM_SEEDS_MAX):
            if fault := self.find_fault(seed):
                return f"seed {seed}: {fault}"
        return ""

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
