"""Runs the release gate, whose steps are in gate_steps.py. `make gate` calls it in the root of the checkout.

Steps run side by side as far as the cores allow. Each result is recorded at once, and a later call skips what has
passed on the same commit.
"""

import argparse
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tools.gate_steps import ALONE, SPARE, STEPS, Step

FOLDER: Final = Path("build/gate")
SET_UP: Final = "tools/clients.sh"
PASSED: Final = "passed"
TOTAL: Final = "total"
LOOK_SECONDS: Final = 0.05
# Through these, make would pass the gate's own arguments on to each step.
MAKE_VARIABLES: Final = ("ARGS", "MAKEFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "MFLAGS")
# pytest exits with 0 after such a summary.
NOTHING_PASSED: Final = re.compile(r"[= ]*(?!.*\d passed).*\d skipped.* in \d")
# Linux first divides a core among sessions, and members have sessions of their own. So `nice` alone is not enough.
LOWEST_PRIORITY: Final = ("sh", "-c", '(echo 19 >/proc/self/autogroup) 2>/dev/null; exec nice -n 19 "$@"', "sh")


class Record(NamedTuple):
    """The last run of one step."""

    command: str
    result: str = "not run"
    commit: str = ""
    last_line: str = ""
    wall_seconds: float = 0
    cpu_seconds: float = 0


class Records:
    """The folder with the records and logs of one form."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def read(self, name: str, command: str) -> Record:
        """Return the step's record. One of a run with another command does not count."""
        path = self.folder / f"{name}.json"
        if path.exists():
            record = Record(**json.loads(path.read_text()))
            if record.command == command:
                return record
        return Record(command)

    def write(self, name: str, record: Record) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        path = self.folder / f"{name}.tmp"
        path.write_text(json.dumps(record._asdict()))
        path.replace(self.folder / f"{name}.json")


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


def select_form(steps: Mapping[str, Step], *, is_long: bool) -> dict[str, Step]:
    """Return the steps of one form, each with its whole command."""
    return {
        name: step._replace(command=" ".join(filter(None, [step.command, step.files, form])))
        for name, step in steps.items()
        if (form := step.long if is_long else step.short) is not None
    }


def prepare_command(step: Step, more_words: Sequence[str] = ()) -> tuple[list[str], dict[str, str]]:
    """Return the program with its arguments, and its environment."""
    environment = {key: value for key, value in os.environ.items() if key not in MAKE_VARIABLES}
    environment["PYTHONUNBUFFERED"] = "1"  # keeps stdout and stderr in order
    environment["ETCDKIT_MUST_HAVE"] = step.needs  # so a missing program fails its tests
    # Otherwise the next step's pytest removes the folders of a failed test.
    environment["PYTEST_ADDOPTS"] = f"-o tmp_path_retention_count=100 {os.environ.get('PYTEST_ADDOPTS', '')}"
    command = []
    for word in [*shlex.split(step.command), *more_words]:
        if variable := re.fullmatch(r"([A-Z][A-Z0-9_]*)=(.*)", word):
            environment[variable[1]] = variable[2]
        else:
            command.append(word)
    return command, environment


def set_up_for(steps: Sequence[Step]) -> Step | None:
    """Return the step that installs their programs. It runs first, because two installations would collide."""
    needs = dict.fromkeys(name for step in steps for name in step.needs.split())
    return Step(shlex.join([SET_UP, *needs]), ALONE) if needs else None


def choose_next(waiting: Mapping[str, Step], running: Sequence[Step], cores: int) -> str | None:
    """Return the first step that may start now. None passes a step that waits for the whole machine."""
    if any(step.cores == ALONE for step in running):
        return None
    free = cores - sum(min(step.cores, cores) for step in running)
    for name, step in waiting.items():
        if step.cores == ALONE:
            return None if running else name
        if min(step.cores, cores) <= free:
            return name
    return None


class Run:
    """A step that has started."""

    def __init__(self, name: str, step: Step, records: Records) -> None:
        self.name = name
        self.step = step
        self._records = records
        self._record = Record(step.command, "unfinished", current_commit())
        self._log = records.folder / f"{name}.log"
        records.write(name, self._record)
        print(f"{time.strftime('%H:%M')} {name} starts: {self._log}", flush=True)
        command, environment = prepare_command(step)
        self._began_at = time.monotonic()
        with self._log.open("wb") as output:
            self._process = subprocess.Popen(
                [*(LOWEST_PRIORITY if step.cores == SPARE else ()), *command],
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=step.cores == SPARE,
            )

    def maybe_finish(self) -> Record | None:
        """If it has ended, record that."""
        pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        if not pid:
            return None
        self._process.returncode = os.waitstatus_to_exitcode(status)
        last_line = read_last_line(self._log)
        record = self._record._replace(
            result="FAILED" if status else "SKIPPED" if NOTHING_PASSED.match(last_line) else PASSED,
            last_line=last_line,
            wall_seconds=time.monotonic() - self._began_at,
            cpu_seconds=usage.ru_utime + usage.ru_stime,
        )
        self._records.write(self.name, record)
        print(f"{time.strftime('%H:%M')} {self.name} {record.result}: {last_line}", flush=True)
        return record

    def interrupt(self) -> None:
        """Ctrl-C reaches the other steps by itself, but not a session of its own."""
        if self.step.cores == SPARE and self._process.returncode is None:
            os.killpg(self._process.pid, signal.SIGTERM)


def run_side_by_side(steps: Mapping[str, Step], records: Records, cores: int) -> Iterator[Record]:
    """Yield each step's record when it ends. The gate runs unattended, so a failure does not stop the other steps."""
    waiting = dict(steps)
    running: list[Run] = []
    try:
        while waiting or running:
            while name := choose_next(waiting, [run.step for run in running], cores):
                running.append(Run(name, waiting.pop(name), records))
            time.sleep(LOOK_SECONDS)
            for run in running[:]:
                if record := run.maybe_finish():
                    running.remove(run)
                    yield record
    finally:
        for run in running:
            run.interrupt()


def run_steps(steps: Mapping[str, Step], records: Records, cores: int) -> bool:
    """Return whether all have passed. Add their time to the total of this commit."""
    if set_up := set_up_for(list(steps.values())):
        steps = {"set-up": set_up, **steps}
    total, commit = records.read(TOTAL, ""), current_commit()
    if total.commit != commit:
        total = Record("", "", commit)
    have_passed, began_at = True, time.monotonic() - total.wall_seconds
    for record in run_side_by_side(steps, records, cores):
        have_passed &= record.result == PASSED
        total = total._replace(
            wall_seconds=time.monotonic() - began_at, cpu_seconds=total.cpu_seconds + record.cpu_seconds
        )
        records.write(TOTAL, total)
    return have_passed


def run_in_terminal(step: Step, more_words: Sequence[str]) -> int:
    if set_up := set_up_for([step]):
        subprocess.run(shlex.split(set_up.command), stdout=subprocess.DEVNULL, check=True)
    command, environment = prepare_command(step, more_words)
    return subprocess.call(command, env=environment)


def read_last_line(log: Path) -> str:
    """Return the step's last line; one of make itself only if there is no other."""
    lines = [line.strip() for line in log.read_text(errors="replace").splitlines() if line.strip()]
    own = [line for line in lines if not re.match(r"make(\[\d+\])?: ", line)]
    return (own or lines or [""])[-1]


def print_records(steps: Mapping[str, Step], records: Records) -> None:
    print("| step | result | commit | minutes | CPU minutes | last line |\n|---|---|---|--:|--:|---|")
    for name, command in [*((name, step.command) for name, step in steps.items()), (TOTAL, "")]:
        record = records.read(name, command)
        minutes = f"{record.wall_seconds / 60:.1f} | {record.cpu_seconds / 60:.1f}"
        print(f"| {name} | {record.result} | {record.commit} | {minutes} | {record.last_line.replace('|', r'\|')} |")


def find_open_steps(steps: Mapping[str, Step], records: Records, since: str | None) -> list[str]:
    accepted = accepted_commits(since)
    found = {name: records.read(name, step.command) for name, step in steps.items()}
    return [name for name, record in found.items() if record.result != PASSED or record.commit not in accepted]


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tools.gate", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="STEP", help="run only these steps, even if they have passed")
    parser.add_argument("--long", action="store_true", help="the long forms, which take many hours")
    parser.add_argument("--since", metavar="COMMIT", help="also skip what has passed on this commit or a later one")
    parser.add_argument("--cores", type=int, default=os.process_cpu_count(), help="with 1, fewer steps run at a time")
    parser.add_argument("--list", action="store_true", help="print the steps and their record, and run nothing")
    parser.add_argument(
        "--step",
        nargs=argparse.REMAINDER,
        help="`make step`: run one long form in the terminal, without a record; more words are added to its command",
    )
    return parser


def main(words: list[str], table: Mapping[str, Step] = STEPS) -> int:
    parser = make_parser()
    options = parser.parse_args(words)
    is_long = options.long or options.step is not None
    steps, records = select_form(table, is_long=is_long), Records(FOLDER / ("long" if is_long else "short"))
    if options.step == []:
        parser.error(f"name a step: {', '.join(steps)}")
    if options.cores < 1:
        parser.error("--cores must be at least 1")
    if unknown := [name for name in (options.step or [])[:1] or options.names if name not in steps]:
        parser.error(f"this form has no step {', '.join(unknown)}; its steps are {', '.join(steps)}")
    if options.step:
        return run_in_terminal(steps[options.step[0]], options.step[1:])
    names = [] if options.list else options.names or find_open_steps(steps, records, options.since)
    have_passed = run_steps({name: step for name, step in steps.items() if name in names}, records, options.cores)
    print_records(steps, records)
    return 0 if have_passed else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("interrupted: `make gate` resumes")
