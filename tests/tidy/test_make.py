"""The Makefile: its help lists the targets, and git's hooks run what `make check` runs."""

import os
import re
import subprocess

import yaml

from tools.compiled import REPOSITORY
from tools.gate_steps import STEPS


def make(*words: str) -> list[str]:
    """Return the lines that make prints. These tests may themselves be run by make, which speaks through variables."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    command = ["make", "--no-print-directory", *words]
    done = subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, check=True)
    return done.stdout.splitlines()


def test_the_full_help_says_what_each_target_does() -> None:
    phony = re.search(r"^\.PHONY: (.*)$", (REPOSITORY / "Makefile").read_text(), re.MULTILINE)
    assert phony

    told = [re.fullmatch(r"make ([\w-]+) +\S.*", line) for line in make("help-all") if line.startswith("make")]

    # `setup` is a part of `run`.
    unlisted = ("help", "help-all", "setup")
    assert [line and line[1] for line in told] == [name for name in phony[1].split() if name not in unlisted]


def test_make_alone_lists_the_everyday_targets():
    groups = [re.findall(r"^make (\S+)", group, re.MULTILINE) for group in "\n".join(make()).split("\n\n")]
    assert groups == [["run", "build", "unit", "test", "check"], ["dev", "format", "coverage"], ["help-all"]]


def test_pages_name_targets_that_exist() -> None:
    targets = {line.split()[1] for line in make("help", "help-all") if line.startswith("make")}
    pages = [REPOSITORY / name for name in ("README.md", "CONTRIBUTING.md", "tests/README.md")]
    pages += REPOSITORY.glob("docs/**/*.md")
    named = {name for page in pages for name in re.findall(r"(?:`|\$ |=\d )make ([\w-]+)", page.read_text())}
    assert named and named <= targets


def test_the_hooks_of_git_run_what_make_check_runs() -> None:
    hooks = yaml.safe_load((REPOSITORY / ".pre-commit-config.yaml").read_text())["repos"][0]["hooks"]

    assert ["tools/setup.sh dev", *[hook["entry"] for hook in hooks]] == make("--dry-run", "check")


def test_the_gate_names_targets_that_exist():
    targets = {line.split()[1] for line in make("help-all") if line.startswith("make")}
    assert {step.command.split()[1] for step in STEPS.values() if step.command.startswith("make ")} - targets == set()
