"""The Makefile: `make` alone lists the targets, and git's hooks run what `make check` runs."""

from __future__ import annotations

import os
import re
import subprocess

import yaml

from tools.compiled import REPOSITORY


def make(*words: str) -> list[str]:
    """Return the lines that make prints. These tests may themselves be run by make, which speaks through variables."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    command = ["make", "--no-print-directory", *words]
    done = subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, check=True)
    return done.stdout.splitlines()


def test_make_alone_says_what_each_target_does() -> None:
    phony = re.search(r"^\.PHONY: (.*)$", (REPOSITORY / "Makefile").read_text(), re.MULTILINE)
    assert phony

    told = [re.fullmatch(r"make ([\w-]+) +\S.*", line) for line in make() if line.startswith("make")]

    # `setup` is a part of `run`.
    assert [line and line[1] for line in told] == [name for name in phony[1].split() if name not in ("help", "setup")]
    first_group = "\n".join(make()).strip().partition("\n\n")[0]
    assert re.findall(r"^make (\S+)", first_group, re.MULTILINE) == ["run", "build", "unit", "test", "check"]


def test_pages_name_targets_that_exist() -> None:
    targets = {line.split()[1] for line in make() if line.startswith("make")}
    pages = [REPOSITORY / "README.md", REPOSITORY / "CONTRIBUTING.md", *REPOSITORY.glob("docs/**/*.md")]
    named = {name for page in pages for name in re.findall(r"(?:`|\$ |=\d )make ([\w-]+)", page.read_text())}
    assert named and named <= targets


def test_the_hooks_of_git_run_what_make_check_runs() -> None:
    hooks = yaml.safe_load((REPOSITORY / ".pre-commit-config.yaml").read_text())["repos"][0]["hooks"]

    assert ["tools/setup.sh dev", *[hook["entry"] for hook in hooks]] == make("--dry-run", "check")
