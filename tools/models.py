"""Checks the models in models/ with Spin. `make models` calls it; the arguments are names of models, or none for all.

A search passes only if it has visited every state. With a rule turned off, it must find a violated assertion.
The files of each search stay in build/models, where `spin -t` replays a counterexample.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Final, NamedTuple

REPOSITORY: Final = Path(__file__).resolve().parents[1]
MODELS: Final = REPOSITORY / "models"
FOLDER: Final = REPOSITORY / "build/models"
UNPACKED: Final = REPOSITORY / ".clients/debian/usr/bin"

MEMORY_MIB: Final = 2048
DEPTH_MAX: Final = 2_000_000
# The models have one process and only assertions. States are stored whole, so no two are taken for the same.
COMPILE: Final = ("gcc", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DNOCOMP")


class Search(NamedTuple):
    model: str
    bounds: str
    without: str = ""  # the rule that is turned off


class SearchFailed(Exception):
    """The search has not shown what it must. `str()` says why."""


def read_searches(models: Path = MODELS) -> list[Search]:
    """Return the searches of bounds.toml. Raise SearchFailed unless they turn off exactly the rules of each model."""
    table = tomllib.loads((models / "bounds.toml").read_text())
    searches = [
        Search(model, row["bounds"], rule)
        for model, rows in table.items()
        for row in rows
        for rule in ["", *row.get("needs", [])]
    ]
    for path in sorted(models.glob("*.pml")):
        tried = {search.without for search in searches if search.model == path.stem and search.without}
        if different := tried ^ read_rules(path):
            raise SearchFailed(f"{path.name} and bounds.toml differ in these rules: {', '.join(sorted(different))}")
    return searches


def read_rules(path: Path) -> set[str]:
    text = re.sub(r"/\*.*?\*/", "", path.read_text(), flags=re.DOTALL)
    return {rule for names in re.findall(r"mtype = \{(.*?)\}", text, re.DOTALL) for rule in re.findall(r"\w+", names)}


def find_spin() -> str | None:
    return shutil.which("spin", path=f"{UNPACKED}{os.pathsep}{os.environ.get('PATH', '')}")


def run(command: list[str], folder: Path) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SearchFailed(f"{command[0]} has exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def check(search: Search, spin: str, folder: Path, models: Path = MODELS) -> str:
    """Run one search in `folder`, and return its result. Raise SearchFailed."""
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(models, folder)
    values = [*search.bounds.split(), f"WITHOUT={search.without or 0}"]
    arguments = [*[f"-D{value}" for value in values], f"{search.model}.pml"]
    run([spin, "-a", *arguments], folder)
    # A counterexample comes early, so its search takes less time than to optimize it.
    run([*COMPILE, "-O0" if search.without else "-O2", f"-DMEMLIM={MEMORY_MIB}", "-o", "pan", "pan.c"], folder)
    report = run(["./pan", "-n", f"-m{DEPTH_MAX}"], folder)
    try:
        return judge(report, must_fail=bool(search.without))
    except SearchFailed as error:
        replay = f"\nReplay: cd {folder} && {spin} -t -p {' '.join(arguments)}" if any(folder.glob("*.trail")) else ""
        raise SearchFailed(f"{error}\n{report}{replay}") from None


def judge(report: str, *, must_fail: bool) -> str:
    """Return the result in the verifier's report. It exits with 0 whatever it has found, and even if it gave up."""
    error = re.search(r"^pan:1: (.*) \(at depth \d+\)$", report, re.MULTILINE)
    if error:
        # A wrong index or a blocked step is a fault of the model, and says nothing about the rule.
        if must_fail and error[1].startswith("assertion violated") and "invalid array index" not in error[1]:
            return "fails, as it must"
        raise SearchFailed(error[1])
    states = re.search(r"^ *(\S+) states, stored", report, re.MULTILINE)
    if not states or "errors: 0" not in report or re.search("not completed|depth too small|out of memory", report):
        raise SearchFailed("the search was cut short")
    if must_fail:
        raise SearchFailed("nothing fails without this rule")
    return f"holds in all {int(float(states[1])):,} states"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="MODEL")
    searches = read_searches()
    names = parser.parse_args().names
    if unknown := set(names) - {search.model for search in searches}:
        parser.error(f"unknown model {', '.join(sorted(unknown))}")
    spin = find_spin()
    if spin is None or shutil.which("gcc") is None:
        sys.exit("the models need the model checker Spin, and gcc: `make models` sets up Spin on Debian")
    chosen = [(number, search) for number, search in enumerate(searches) if not names or search.model in names]
    failures = 0
    for number, search in chosen:
        title = f"  without {search.without}" if search.without else f"{search.model} {search.bounds}"
        try:
            print(f"{title}: {check(search, spin, FOLDER / str(number))}", flush=True)
        except SearchFailed as error:
            print(f"{title}: FAILED: {error}", flush=True)
            failures += 1
    print(f"{len(chosen) - failures} of {len(chosen)} searches have passed")
    return 1 if failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except SearchFailed as failure:
        sys.exit(str(failure))
