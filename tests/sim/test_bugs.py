"""The simulator finds what it is for: each bug that is planted shows under its script, or under random faults."""

import subprocess
import sys

import pytest

from tests.sim.bugs import BUGS
from tests.sim.scripted import ScriptedRun
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=1)


@pytest.fixture(scope="module")
def hunter():
    """One process for all bugs: its start takes longer than most hunts."""
    command = [sys.executable, "-m", "tests.sim.hunt"]
    with subprocess.Popen(command, cwd=REPOSITORY, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process
        process.kill()


@pytest.mark.sample
@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_found(name, hunter):
    print(name, file=hunter.stdin, flush=True)

    answer = next((line for line in hunter.stdout if line.startswith(f"{name}: ")), "the hunter has ended")

    assert answer.startswith(f"{name}: seed ")
    assert BUGS[name].fault in answer.removeprefix(name)


@pytest.mark.parametrize(
    "play", dict.fromkeys(bug.script for bug in BUGS.values() if bug.script), ids=lambda play: play.__name__
)
def test_the_scripts_show_no_fault_without_their_bugs(play):
    for seed in range(2):
        assert ScriptedRun(play, seed).find_fault() == ""
