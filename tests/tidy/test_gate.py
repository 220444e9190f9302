"""The release gate resumes and keeps a record. It runs here in a small repository, with real make and git."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tools import gate
from tools.compiled import REPOSITORY
from tools.gate_steps import ALONE, SPARE, Step

pytestmark = pytest.mark.needs("git")

STEPS = {
    "a": Step("make a", ALONE),
    "b": Step("make b", ALONE, short="ARGS='x y'", long="ARGS=z"),
    "c": Step("make c", ALONE),
    "d": Step("make d", ALONE, short=None),
}
MAKEFILE = """a b c d:
\t@echo $@ >>ran; echo begin; echo "end of $@ ($(ARGS))"; echo
\t@[ ! -e kill-$@ ] || kill -9 0
\t@[ ! -e fail-$@ ]
"""


@pytest.fixture(autouse=True)
def first_commit(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("GIT_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    Path("Makefile").write_text(MAKEFILE)
    gate.git("init")
    gate.git("add", "Makefile")
    return commit()


def commit():
    gate.git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "--allow-empty", "-m", "change")
    return gate.git("rev-parse", "HEAD")[:12]


def run(*words, steps=STEPS):
    """Return the exit status, and the targets that ran."""
    Path("ran").write_text("")
    return gate.main(list(words), steps), Path("ran").read_text().replace("\n", "")


def test_only_a_failed_or_changed_step_runs_again():
    Path("fail-b").touch()
    assert run() == (1, "abc")
    Path("fail-b").unlink()
    assert run() == (0, "b")
    assert run() == (0, "")
    assert run(steps=STEPS | {"c": Step("make c", ALONE, short="MINUTES=60")}) == (0, "c")


def test_it_resumes_at_the_step_that_was_killed():
    assert run("b") == (0, "b")
    Path("kill-b").touch()
    code = f"from math import inf; from tools.gate import Step, main; main(['a', 'b', 'c'], {STEPS})"
    command = [sys.executable, "-c", code]
    assert subprocess.call(command, env=os.environ | {"PYTHONPATH": str(REPOSITORY)}, start_new_session=True) == -9
    Path("kill-b").unlink()
    assert run() == (0, "bc")


def test_a_pass_on_an_earlier_commit_counts_only_on_request():
    run("a")
    second = commit()
    run("b")
    commit()
    run("c")
    commit()
    assert run("--since", second) == (0, "a")
    assert run() == (0, "bc")


def test_uncommitted_changes_are_never_taken_as_tested():
    run()
    Path("Makefile").write_text(MAKEFILE + "\n")
    assert run() == run() == (0, "abc")
    Path("Makefile").write_text(MAKEFILE)
    assert run() == (0, "abc")


def test_the_record_has_each_commit_and_last_line(first_commit, capsys, monkeypatch):
    # As `make gate ARGS=a` sets them.
    monkeypatch.setenv("ARGS", "a")
    monkeypatch.setenv("MAKEFLAGS", " -- ARGS=a")
    run("a")
    second = commit()
    Path("fail-b").touch()
    run("b")
    capsys.readouterr()

    assert run("--list") == (0, "")
    assert re.sub(r"\d+\.\d", "N", capsys.readouterr().out).splitlines()[2:] == [
        f"| a | passed | {first_commit} | N | N | end of a () |",
        f"| b | FAILED | {second} | N | N | end of b (x y) |",
        "| c | not run |  | N | N |  |",
        f"| total |  | {second} | N | N |  |",
    ]


def test_the_long_forms_have_a_record_of_their_own():
    assert run() == (0, "abc")
    assert run("--long") == (0, "abcd")
    assert Path("build/gate/long/b.log").read_text().split("\n")[1] == "end of b (z)"
    assert run() == run("--long") == (0, "")


def test_one_step_runs_in_the_terminal_with_more_words(capfd):
    assert run("--step", "b", "ARGS=mine", "--always-make", "c") == (0, "bc")
    assert "end of b (mine)" in capfd.readouterr().out
    assert run("--long") == (0, "abcd")


def test_times_include_child_processes_and_add_up_on_one_commit():
    Path("work.py").write_text("import time\nwhile time.process_time() < 0.1: pass")
    steps = {"work": Step(f"sh -c '{sys.executable} work.py; true'", 1)}
    records = gate.Records(gate.FOLDER / "short")
    cpu_seconds = []
    for _ in range(2):
        run("work", steps=steps)
        last = records.read("work", steps["work"].command)
        assert last.wall_seconds >= 0.1 and last.cpu_seconds >= 0.1
        cpu_seconds.append(last.cpu_seconds)
    total = records.read("total", "")
    assert total.cpu_seconds == sum(cpu_seconds) and total.wall_seconds >= last.wall_seconds + 0.1
    commit()
    run("work", steps=steps)
    assert records.read("total", "").cpu_seconds == records.read("work", steps["work"].command).cpu_seconds


@pytest.mark.medium
def test_a_step_whose_tests_are_all_skipped_has_not_passed():
    Path("test_it.py").write_text("import pytest\ndef test_skips(): pytest.skip()\ndef test_passes(): pass")
    command = f"PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {sys.executable} -m pytest test_it.py"

    assert run(steps={"tests": Step(command, 1)})[0] == 0
    for form in ("-k skips", "-q -k skips"):
        assert run(steps={"tests": Step(command, 1, short=form)})[0] == 1


def test_programs_are_set_up_once_and_first_and_must_then_be_there():
    Path("tools").mkdir()
    Path(gate.SET_UP).write_text('#!/bin/sh\necho "[$*]" >>ran')
    Path(gate.SET_UP).chmod(0o755)
    command = "sh -c 'echo $ETCDKIT_MUST_HAVE. >>ran'"
    steps = {"a": Step(command, 1, needs="x y"), "b": Step(command, 1, needs="y z")}

    assert run("--cores=1", steps=steps) == (0, "[x y z]x y.y z.")
    assert run("b", steps=steps) == (0, "[y z]y z.")


def test_steps_run_side_by_side_and_a_spare_one_has_the_lowest_priority():
    os.mkfifo("pipe")
    steps = {"a": Step("sh -c 'nice >pipe'", SPARE), "b": Step("sh -c 'cat pipe >ran'", 2)}

    assert run(steps=steps) == (0, "19")


@pytest.mark.parametrize(
    ("running", "waiting", "chosen"),
    [
        ([1], [1.5, 0.5], 1),
        ([1, 0.75], [1, 0.5], None),
        ([SPARE], [6], 0),
        ([6], [0.5, SPARE], 1),
        ([], [ALONE, 1], 0),
        ([SPARE], [ALONE, 1], None),
        ([ALONE], [SPARE], None),
    ],
)
def test_a_step_starts_when_its_cores_are_free(running, waiting, chosen):
    steps = {number: Step("", cores) for number, cores in enumerate(waiting)}
    assert gate.choose_next(steps, [Step("", cores) for cores in running], 2) == chosen


@pytest.mark.parametrize("words", [["a", "typo"], ["--step", "typo"], ["--since", "typo"]])
def test_a_typo_is_named_before_anything_runs(words, capsys):
    with pytest.raises(SystemExit) as ended:
        run(*words)
    assert "typo" in f"{ended.value} {capsys.readouterr().err}"
    assert Path("ran").read_text() == ""
