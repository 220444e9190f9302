"""The simulator finds what it is for: each bug that is planted shows under its script, or under random faults."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable

import pytest

from etcdkit.sim.run import run_seed
from etcdkit.sim.settings import Settings
from tests.reference import REPOSITORY
from tests.sim.bugs import BUGS
from tests.sim.scripted import ScriptedRun


@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_found(name: str) -> None:
    found = subprocess.run(
        [sys.executable, "-m", "tests.sim.hunt", name], cwd=REPOSITORY, capture_output=True, text=True, check=False
    )

    assert found.returncode == 0 and found.stdout.startswith("seed "), found.stdout + found.stderr


@pytest.mark.parametrize(
    "choose",
    sorted({bug.world for bug in BUGS.values() if bug.world}, key=str),
    ids=lambda value: value.__name__,
)
def test_the_settings_made_for_bugs_show_no_fault_without_them(choose: Callable[[int], Settings]) -> None:
    """So what shows there is the bug, not the settings."""
    for seed in range(4):
        outcome = run_seed(seed, settings=choose(seed))
        assert not outcome.fault, outcome.fault


@pytest.mark.parametrize(
    "play", dict.fromkeys(bug.script for bug in BUGS.values() if bug.script), ids=lambda play: play.__name__
)
def test_the_scripts_show_no_fault_without_their_bugs(play):
    for seed in range(2):
        assert ScriptedRun(play, seed).find_fault() == ""
