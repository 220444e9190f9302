"""Runs the release gate, one step at a time. `make gate` calls it in the root of the checkout.

Each step's result, commit and last line are recorded at once. A later call skips what has passed on the same commit.
"""

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

# The arguments of make, by the name of the step. Each has one target, so that its last line covers all of it.
STEPS: Final = {
    "test": "test",
    "test-rest": "test-rest ARGS=--full",
    "test-lowest": "test-lowest",
    "soak": "soak MINUTES=20",
    "soak-upgrade": "soak MINUTES=20 FORM=upgrade",
    "soak-upstream": "soak MINUTES=20 FORM=upstream",
    "soak-tight": "soak MINUTES=60 FORM=tight",
    "soak-unattended": "soak MINUTES=60 FORM=unattended",
    "sizes": "sizes",
    "slow-store": "slow-store",
    "large-cluster": "large-cluster",
    "storms": 'bench ARGS="--only storm --server ours --check"',
    "neighbours": 'neighbours ARGS="--seconds 30"',
    "neighbours-half-core": "neighbours ARGS=--half-core",
    "compare": "compare",
    "unhealthy": "unhealthy",
    "program-faults": "program-faults",
    "robustness": "robustness",
    "attacks": "attacks",
    "crash": "crash",
    "power": 'power ARGS="--cuts 20 --sample 5"',
    "campaign": "campaign",
    "client-campaign": "client-campaign",
    "damage": "damage",
    "damage-cluster": "damage-cluster",
    "repair-model": "repair-model",
    "rescue-model": "rescue-model",
    "backup-model": "backup-model",
    "round-trip": "round-trip",
    "sim": "sim SEEDS=2000",
    "models": "models",
    "kubernetes": "kubernetes",
    "kubernetes-slow-list": "kubernetes ARGS=--slow-list",
    "deploy-test": "deploy-test",
}
FOLDER: Final = Path("build/gate")
PASSED: Final = "passed"
# Through these, make would pass the gate's own arguments on to each step.
MAKE_VARIABLES: Final = ("ARGS", "MAKEFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "MFLAGS")


class Record(NamedTuple):
    """The last run of one step."""

    arguments: str
    result: str = "not run"
    commit: str = ""
    last_line: str = ""


def read_record(name: str, arguments: str) -> Record:
    """Return the step's record. One of a run with other arguments does not count."""
    path = FOLDER / f"{name}.json"
    if path.exists():
        record = Record(**json.loads(path.read_text()))
        if record.arguments == arguments:
            return record
    return Record(arguments)


def write_record(name: str, record: Record) -> None:
    FOLDER.mkdir(parents=True, exist_ok=True)
    path = FOLDER / f"{name}.tmp"
    path.write_text(json.dumps(record._asdict()))
    path.replace(FOLDER / f"{name}.json")


def git(*words: str) -> str:
    done = subprocess.run(["git", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"git {' '.join(words)}: {done.stderr.strip()}")
    return done.stdout.strip()


def current_commit() -> str:
    """Return HEAD, with `-dirty` if a tracked file differs from it."""
    return git("describe", "--always", "--dirty", "--abbrev=12", "--exclude=*")


def accepted_commits(since: str | None) -> list[str]:
    """Return the commits on which a pass counts. Uncommitted changes have no name, so a pass with them never does."""
    if since:
        later = git("rev-list", "--abbrev-commit", "--abbrev=12", "--ancestry-path", f"{since}..HEAD", "--")
        return [git("rev-parse", "--short=12", f"{since}^{{commit}}"), *later.split()]
    commit = current_commit()
    return [] if commit.endswith("-dirty") else [commit]


def run_step(name: str, arguments: str) -> bool:
    """Run and record a step, and return whether it has passed."""
    commit, log = current_commit(), FOLDER / f"{name}.log"
    write_record(name, Record(arguments, "unfinished", commit))
    print(f"make {arguments} > {log}", flush=True)
    environment = {key: value for key, value in os.environ.items() if key not in MAKE_VARIABLES}
    environment["PYTHONUNBUFFERED"] = "1"  # keeps stdout and stderr in order
    with log.open("wb") as output:
        command = ["make", *shlex.split(arguments)]
        status = subprocess.call(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    record = Record(arguments, "FAILED" if status else PASSED, commit, read_last_line(log))
    write_record(name, record)
    print(f"  {record.result}: {record.last_line}", flush=True)
    return status == 0


def read_last_line(log: Path) -> str:
    """Return the step's last line; one of make itself only if there is no other."""
    lines = [line.strip() for line in log.read_text(errors="replace").splitlines() if line.strip()]
    own = [line for line in lines if not re.match(r"make(\[\d+\])?: ", line)]
    return (own or lines or [""])[-1]


def print_records(steps: Mapping[str, str]) -> None:
    print("| step | command | result | commit | last line |\n|---|---|---|---|---|")
    for name, arguments in steps.items():
        record = read_record(name, arguments)
        last_line = record.last_line.replace("|", r"\|")
        print(f"| {name} | `make {arguments}` | {record.result} | {record.commit} | {last_line} |")


def find_open_steps(steps: Mapping[str, str], since: str | None) -> list[str]:
    accepted = accepted_commits(since)
    records = {name: read_record(name, arguments) for name, arguments in steps.items()}
    return [name for name, record in records.items() if record.result != PASSED or record.commit not in accepted]


def main(words: list[str], steps: Mapping[str, str] = STEPS) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="STEP", help="run only these steps, even if they have passed")
    parser.add_argument("--since", metavar="COMMIT", help="also skip what has passed on this commit or a later one")
    parser.add_argument("--list", action="store_true", help="print the steps and their record, and run nothing")
    options = parser.parse_args(words)
    if unknown := [name for name in options.names if name not in steps]:
        parser.error(f"unknown step {', '.join(unknown)}; the steps are {', '.join(steps)}")
    names = [] if options.list else options.names or find_open_steps(steps, options.since)
    # The gate runs for hours unattended, so a failure does not stop the other steps.
    passes = [run_step(name, steps[name]) for name in names]
    print_records(steps)
    return 0 if all(passes) else 1


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("interrupted: `make gate` resumes")
