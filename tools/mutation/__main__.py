"""Changes one guard at a time in the code that the simulator runs, and counts the changes that ordinary seeds find.

    python -m tools.mutation --seeds 50                  a sample of 100 mutants; a second call goes on from its record
    python -m tools.mutation --first 100                 the next 100, which share none with those
    python -m tools.mutation --simulator d2ee36ba        the same mutants, and the simulator of that commit
    python -m tools.mutation --only raft/reads.py        the mutants whose names contain this text
    python -m tools.mutation --coverage --seeds 200      no sample: lists each guard that always decided the same way

A mutant stops at the first seed that finds it. Those in tests/sim/harmless_mutants.toml are not run.
"""

from __future__ import annotations

import argparse
import gc
import importlib
import json
import subprocess
import sys
import tempfile
import tomllib
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from etcdkit.base.stale_build import prefer_sources
from tools.environment import REPOSITORY
from tools.mutation.guards import Mutant, find_mutants, shuffle
from tools.mutation.planting import plant
from tools.mutation.trial import Trial

PACKAGE: Final = REPOSITORY / "src" / "etcdkit"
HARMLESS: Final = REPOSITORY / "tests" / "sim" / "harmless_mutants.toml"
# What decides about replication, durability, reads, leases and membership.
MUTATED: Final = (
    "raft/*.py",
    "server/consensus/*.py",
    "server/leases/*.py",
    "server/snapshot/*.py",
    "server/membership/failover.py",
    "server/membership/peers.py",
    "server/membership/quorum_checks.py",
    "server/membership/reconfiguration.py",
    "server/membership/removals.py",
    "server/bootstrap/hard_state.py",
    "server/requests/read_index.py",
    "server/replay.py",
    "server/turn_end.py",
    "state/apply/applier.py",
    "state/apply/membership.py",
    "state/lease/*.py",
)
# The simulator replaces these, or they only describe, or a seed is too small for them.
LEFT_OUT: Final = (
    "describe.py",
    "status.py",
    "disk_thread.py",
    "heartbeat_delay.py",
    "export_stream.py",
    "log_spill.py",
)


@dataclass(slots=True)
class Tally:
    """What the seeds before `next_seed` have shown of one mutant."""

    next_seed: int = 0
    runs: int = 0  # seeds in which it made a difference
    fault: str = ""  # of the last one


def main() -> int:
    options = _parse_arguments()
    prefer_sources()
    mutants = [mutant for mutant in find_all_mutants() if options.only in mutant.name]
    print(f"{len(mutants)} mutants", flush=True)
    if not options.coverage:
        mutants = shuffle(mutants, options.sample)[options.first : options.first + options.count]
    name = "coverage" if options.coverage else "score"
    record = options.record or REPOSITORY / "build" / "mutation" / f"{name}-{options.simulator or 'checkout'}.json"
    known = json.loads(record.read_text()) if record.exists() else {}
    tallies = {name: Tally(**fields) for name, fields in known.items()}
    harmless = {name for names in tomllib.loads(HARMLESS.read_text()).values() for name in names}
    with tempfile.TemporaryDirectory() as folder:
        if options.simulator:
            _use_simulator(options.simulator, folder)
        tried = [mutant for mutant in mutants if mutant.name not in harmless]
        _run_seeds(tried, tallies, record, options)
    _report(mutants, tallies, harmless, is_coverage=options.coverage)
    return 0


def find_all_mutants() -> list[Mutant]:
    paths = [path for pattern in MUTATED for path in sorted(PACKAGE.glob(pattern)) if path.name not in LEFT_OUT]
    return [mutant for path in paths for mutant in find_mutants(path, str(path.relative_to(PACKAGE)))]


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tools.mutation", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seeds", type=int, default=2000, help="run the seeds below this one")
    parser.add_argument("--runs", type=int, default=sys.maxsize, help="the most seeds in which one mutant is tried")
    parser.add_argument("--sample", type=int, default=0, help="the seed of the mutants' order")
    parser.add_argument("--first", type=int, default=0, help="where the sample begins in that order")
    parser.add_argument("--count", type=int, default=100, help="the size of the sample")
    parser.add_argument("--only", default="", metavar="TEXT")
    parser.add_argument("--simulator", metavar="COMMIT")
    parser.add_argument("--coverage", action="store_true")
    parser.add_argument("--record", type=Path, help="default: in build/mutation; delete it after changing the code")
    return parser.parse_args()


def _use_simulator(commit: str, folder: str) -> None:
    archive = subprocess.check_output(["git", "archive", f"{commit}:src/etcdkit/sim"], cwd=REPOSITORY)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    importlib.import_module("etcdkit.sim").__path__[:] = [folder]


def _run_seeds(mutants: list[Mutant], tallies: dict[str, Tally], record: Path, options: argparse.Namespace) -> None:
    trial = Trial()
    plant(mutants, trial.choose)
    make_run: Any = importlib.import_module("etcdkit.sim.run").Run
    own = [tallies.setdefault(mutant.name, Tally()) for mutant in mutants]
    runs_max = 1 if options.coverage else options.runs
    record.parent.mkdir(parents=True, exist_ok=True)
    gc.freeze()
    gc.disable()  # as in sim.runner
    for seed in range(options.seeds):
        due = [
            at for at, tally in enumerate(own) if tally.next_seed == seed and not tally.fault and tally.runs < runs_max
        ]
        if not due:
            continue
        run = make_run(seed)
        clock = partial(getattr, run.schedule, "now")
        fault, faults = trial.run(due, run.find_fault, clock, forks=not options.coverage)
        if fault:
            print(f"seed {seed} is left out, because it fails without a mutant: {fault[:200]}", flush=True)
            faults = {}
        for at in due:
            own[at].next_seed, own[at].fault = seed + 1, faults.get(at, "")
            own[at].runs += at in faults
        record.write_text(json.dumps({name: asdict(tally) for name, tally in tallies.items()}, indent=1))
        print(f"seed {seed}: {len(faults)} tried, {sum(map(bool, faults.values()))} found", file=sys.stderr, flush=True)
        gc.collect()


def _report(mutants: list[Mutant], tallies: dict[str, Tally], harmless: set[str], *, is_coverage: bool) -> None:
    others = {mutant.name: tallies[mutant.name] for mutant in mutants if mutant.name not in harmless}
    for name, tally in sorted(others.items()):
        if not tally.runs:
            print(f"made no difference in {tally.next_seed} seeds: {name}")
        elif not tally.fault and not is_coverage:
            print(f"survived {tally.runs} of {tally.next_seed} seeds: {name}")
    if not is_coverage:
        found = sum(bool(tally.fault) for tally in others.values())
        print(
            f"{len(mutants)} mutants, {len(mutants) - len(others)} harmless; found {found} of the other {len(others)}"
        )


if __name__ == "__main__":
    sys.exit(main())
