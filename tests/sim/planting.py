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
    CRASH,
    TORN_WRITE,
    Settings,
    choose_settings,
)
from tests.sim.scripted import ScriptedRun

# So many that chance does not decide: a script shows its bug in most seeds, random faults in one of fifty or more.
SCRIPTED_SEEDS_MAX = 20
RANDOM_SEEDS_MAX = 500


@dataclass(frozen=True, slots=True)
class Patch:
    owner: Any  # a class or a module
    name: str
    wrong: Callable[..., Any]


def usual(seed: int) -> Settings:
    """Return settings without a focus, ambushes or slow replays, as a basis for special ones."""
    return replace(choose_settings(random.Random(seed)), replay_seconds=0.0)


def alone(seed: int) -> Settings:
    """One member that applies while its disk is at work, and loses its power."""
    return replace(usual(seed), members=1, troubles=(CRASH, TORN_WRITE), trouble_seconds=0.5, is_disk_busy=False)


@dataclass(frozen=True, slots=True)
class Bug:
    """It shows under the faults of its `script`, or else under random ones with the settings that `world` returns.

    Most need neither: ordinary seeds find them.
    """

    faults: Faults = field(default_factory=Faults)
    patch: Patch | None = None
    world: Callable[[int], Settings] | None = None  # None: exactly the run of `make sim`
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
