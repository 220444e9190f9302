"""The mutation tool, on a small module."""

import subprocess
import sys
import tomllib

import pytest

from tests.support.reference import REPOSITORY
from tools.mutation.__main__ import HARMLESS, find_all_mutants
from tools.mutation.guards import find_mutants, shuffle
from tools.mutation.record import Tally, load, save

pytestmark = pytest.mark.slow

SOURCE = """
def admit(age, calls):
    assert age >= 0
    if age > 200:
        raise InvariantError("too old")
    if not calls.append(age) and age >= 18:
        return min(age, 99)
    while age == 13:
        pass
    return 0
"""
TRIAL = """
import asyncio, sys
from pathlib import Path
from tools.mutation import guards, planting, trial

trial.HANG_SECONDS = 0.2
mutants, run = guards.find_mutants(Path(sys.argv[1]), "door.py"), trial.Trial()
planting.plant(mutants, run.choose, run.live)
sys.path.append(str(Path(sys.argv[1]).parent))
from door import admit

def find_fault():
    before = asyncio.get_running_loop(), asyncio.current_task()
    calls = []
    answers = [admit(age, calls) for age in (5, 30)]
    assert (asyncio.get_running_loop(), asyncio.current_task()) == before
    return "" if answers == [0, 30] and calls == [5, 30] else "wrong"

async def run_in_a_task():
    return run.run(range(len(mutants)), find_fault, lambda: 0.0)

fault, faults = asyncio.run(run_in_a_task())
print([fault, *(faults.get(number) for number in range(len(mutants)))])
"""
# The fault with each mutant; None if it makes no difference.
EXPECTED = {
    "calls.append(age) => True": "wrong",
    "calls.append(age) => False": None,
    "age >= 18 => True": "wrong",
    "age >= 18 => False": "wrong",
    "age >= 18 => a > b": None,
    "min(age, 99) => a": None,
    "min(age, 99) => b": "wrong",
    "age == 13 => True": "hangs",
    "age == 13 => False": None,
}


def test_each_mutant_runs_alone(tmp_path):
    path = tmp_path / "door.py"
    path.write_text(SOURCE)

    printed = subprocess.check_output([sys.executable, "-c", TRIAL, path], cwd=REPOSITORY, text=True)

    assert [mutant.name for mutant in find_mutants(path, "door.py")] == [f"door.py admit: {each}" for each in EXPECTED]
    assert printed == f"{['', *EXPECTED.values()]}\n"


def test_a_sample_keeps_its_order_if_other_guards_go(tmp_path):
    path = tmp_path / "door.py"
    path.write_text(SOURCE)
    mutants = find_mutants(path, "door.py")

    assert shuffle(mutants[1:], 0) == [mutant for mutant in shuffle(mutants, 0) if mutant != mutants[0]]
    assert shuffle(mutants, 0) != shuffle(mutants, 1)


def test_a_later_call_runs_only_the_seeds_that_were_not_tried(tmp_path):
    faults = {1: "", 3: "", 4: "wrong", 6: ""}  # in the other seeds, it makes no difference

    def run(tally, runs_max):
        seeds = []
        for seed in range(8):
            if tally.needs(seed, runs_max):
                seeds.append(seed)
                was_tried = tally.may_run(seed, runs_max)
                tally.note(seed, faults.get(seed), was_tried=was_tried)
        return seeds

    first = Tally()
    assert run(first, runs_max=1) == list(range(8)) and not first.fault
    save(tmp_path / "record.json", {"mutant": first})
    second = load(tmp_path / "record.json")["mutant"]

    assert run(second, runs_max=1) == []
    assert run(second, runs_max=10) == [3, 4]
    assert (second.runs, second.fault, second.found_by) == (3, "wrong", 4)


def test_the_harmless_mutants_exist():
    listed = {name for names in tomllib.loads(HARMLESS.read_text()).values() for name in names}

    assert not listed - {mutant.name for mutant in find_all_mutants()}
