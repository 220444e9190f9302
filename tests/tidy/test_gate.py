"""The release gate resumes and keeps a record. It runs here in a small repository, with real make and git."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tools import gate
from tools.compiled import REPOSITORY

pytestmark = pytest.mark.needs("git")

STEPS = {"a": "a", "b": 'b ARGS="x y"', "c": "c"}
MAKEFILE = """a b c:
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
    assert run(steps=STEPS | {"c": "c MINUTES=60"}) == (0, "c")


def test_it_resumes_at_the_step_that_was_killed():
    assert run("b") == (0, "b")
    Path("kill-b").touch()
    command = [sys.executable, "-c", f"from tools import gate; gate.main(['a', 'b', 'c'], {STEPS})"]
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
    assert capsys.readouterr().out.splitlines()[2:] == [
        f"| a | `make a` | passed | {first_commit} | end of a () |",
        f'| b | `make b ARGS="x y"` | FAILED | {second} | end of b (x y) |',
        "| c | `make c` | not run |  |  |",
    ]


@pytest.mark.parametrize("words", [["a", "typo"], ["--since", "typo"]])
def test_a_typo_is_named_before_anything_runs(words, capsys):
    with pytest.raises(SystemExit) as ended:
        run(*words)
    assert "typo" in f"{ended.value} {capsys.readouterr().err}"
    assert Path("ran").read_text() == ""
