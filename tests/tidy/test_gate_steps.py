"""The short forms that select scenarios by name keep each kind of fault, also one that is added later."""

import subprocess
import sys

import pytest

from benchmarks.neighbours import rows
from tests.compare import directory, leader, maintenance, scenarios
from tools.compiled import REPOSITORY
from tools.gate import prepare_command, select_form
from tools.gate_steps import STEPS

pytestmark = pytest.mark.medium


def read_patterns(name):
    _, variables = prepare_command(select_form(STEPS, is_long=False)[name])
    return [word for word in variables["ARGS"].split() if not word.startswith("--")]


def split_names(names):
    return {part for name in names for part in name.replace("+", "/").split("/")}


def test_the_comparison_has_each_fault_damage_and_task():
    tasks = {task.replace("_", "-") for pair in scenarios.TASK_PAIRS for task in pair}
    kinds = {*leader.FAULTS, "links", *directory.DAMAGES, *directory.VICTIMS, *tasks, *maintenance.ROOMS}

    assert kinds - split_names(scenarios.select(read_patterns("compare"))) == set()


def test_each_program_and_each_of_their_faults_occurs():
    names = subprocess.check_output([sys.executable, "-m", "tests.programs", "--list"], cwd=REPOSITORY, text=True)

    assert split_names(read_patterns("program-faults")) == split_names(names.split())


@pytest.mark.parametrize("field", ["kind", "pace", "route"])
def test_each_kind_of_neighbour_occurs(field):
    def list_values(patterns):
        return {getattr(group, field) for name in rows.select(patterns) for group in rows.ROWS[name]}

    assert list_values(read_patterns("neighbours")) == list_values([])


def test_the_files_of_the_steps_exist():
    assert [file for step in STEPS.values() for file in step.files.split() if not (REPOSITORY / file).exists()] == []
