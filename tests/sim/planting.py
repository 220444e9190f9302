"""What a planted bug is, and which ordinary seeds give it a chance to show."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count, islice
from typing import Any

from sim.faults.cues import Cue, MemberAction
from sim.faults.planted import Faults
from sim.runner import collecting_afterwards
from sim.runs.cluster import Run
from sim.settings import MEMBERS, Settings
from tests.sim.scripted import ScriptedRun

# So many that chance does not decide: a script shows its bug in most seeds, random faults in one of twenty or more.
SCRIPTED_SEEDS_MAX = 20
RANDOM_SEEDS_MAX = 300


@dataclass(frozen=True, slots=True)
class Patch:
    owner: Any  # a class or a module
    name: str
    wrong: Any  # a function or a constant


def has_ambush(settings: Settings, cue: Cue) -> bool:
    return any(ambush.cue is cue for ambush in settings.ambushes)


def changes_leaders(settings: Settings) -> bool:
    return has_ambush(settings, MemberAction.ELECTION) and settings.has_quick_elections and settings.members > 1


def changes_members(settings: Settings) -> bool:
    return settings.troubles.count(MEMBERS) > 1


def sends_snapshots(settings: Settings) -> bool:
    return has_ambush(settings, MemberAction.SNAPSHOT_SEND)


@dataclass(frozen=True, slots=True)
class Bug:
    """It shows under the faults of its `script`, or else in ordinary seeds: exactly the runs of `make sim`.

    To save time, only the seeds are run whose settings have what the bug `needs`.
    """

    faults: Faults = field(default_factory=Faults)
    patch: Patch | None = None
    needs: Callable[[Settings], object] = lambda settings: True
    script: Callable[[ScriptedRun], None] | None = None
    fault: str = ""  # a part of the report, if one certain rule must find it

    def list_seeds(self, count_max: int) -> Iterator[int]:
        suited = (seed for seed in count() if self.script or self._suits(Run(seed).settings))
        return islice(suited, count_max)

    def _suits(self, settings: Settings) -> bool:
        is_long = settings.auto_join or settings.founding_versions
        return not is_long and bool(self.needs(settings))

    def find_fault(self, seed: int) -> str:
        with self.planted(), collecting_afterwards():
            return (ScriptedRun(self.script, seed, self.faults) if self.script else Run(seed, self.faults)).find_fault()

    def hunt(self) -> str:
        """Return the first seed that shows the bug, with its fault; nothing if none does."""
        for seed in self.list_seeds(SCRIPTED_SEEDS_MAX if self.script else RANDOM_SEEDS_MAX):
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
