"""Changes one guard at a time in the code that the simulator runs, and counts the changes that ordinary seeds find.

    python -m tools.mutation --seeds 50                  a sample of 100 mutants; a second call goes on from its record
    python -m tools.mutation --runs 10                   tries each in 10 seeds, and notes the other ones that it needs
    python -m tools.mutation --first 1000                another sample, which shares no mutant with that
    python -m tools.mutation --simulator COMMIT          the same mutants, and the simulator of that commit
    python -m tools.mutation --only raft/reads.py        the mutants whose names contain this text
    python -m tools.mutation --coverage --seeds 200      no sample: lists each guard that always decided the same way

Each seed runs once for all mutants, and a mutant is tried only in seeds in which it decides otherwise than its guard.
It stops at the first seed that finds it. Those in tests/sim/harmless_mutants.toml are not run.
"""

import argparse
import gc
import importlib
import subprocess
import sys
import tempfile
import tomllib
from functools import partial
from pathlib import Path
from typing import Any, Final

from etcdkit.base.install.stale_build import prefer_sources
from tools.environment import REPOSITORY
from tools.mutation.guards import Mutant, find_mutants, shuffle
from tools.mutation.planting import plant
from tools.mutation.record import Tally, load, save
from tools.mutation.trial import Trial

PACKAGE: Final = REPOSITORY / "src" / "etcdkit"
HARMLESS: Final = REPOSITORY / "tests" / "sim" / "harmless_mutants.toml"
# What the simulator runs, and what decides about data: replication, durability, reads, leases, membership, the store,
# watches and permissions.
MUTATED: Final = (
    "raft/*.py",
    "server/bootstrap/hard_state.py",
    "server/consensus/*.py",
    "server/leases/*.py",
    "server/membership/failover.py",
    "server/membership/peers.py",
    "server/membership/quorum_checks.py",
    "server/membership/reconfiguration.py",
    "server/membership/removals.py",
    "server/replay.py",
    "server/requests/read_index.py",
    "server/requests/reads.py",
    "server/snapshot/*.py",
    "server/turn_end.py",
    "state/alarm.py",
    "state/apply/applier.py",
    "state/apply/membership.py",
    "state/apply/state_machine.py",
    "state/auth/checks.py",
    "state/auth/grants.py",
    "state/auth/management.py",
    "state/auth/store.py",
    "state/lease/*.py",
    "state/mvcc/*.py",
    "state/watch/*.py",
    "storage/wal/encoder.py",
    "storage/wal/reader.py",
    "storage/wal/replay.py",
    "storage/wal/segment.py",
    "storage/wal/stored_entries.py",
)
# Files and functions that sim/README.md lists as not simulated, and those that only describe.
LEFT_OUT: Final = {
    "texts": "describe.py status.py name_alarm",
    "replaced": "disk_thread.py heartbeat_delay.py export_stream.py log_spill.py _read_verified",
    "client APIs": "validate.py intervals.py range_chunks.py encode_steps is_txn_readonly "
    "split_envelope check_lease_view check_lease_list check_proposal",
    "expiry of tokens": "find_token_again",
    "offline commands": "offline_hash.py",
}
# The report counts the mutants that so many seeds have found.
REPORTED_SEEDS: Final = (1, 5, 20, 200, 2000)


def main() -> int:
    options = _parse_arguments()
    prefer_sources()
    mutants = [mutant for mutant in find_all_mutants() if options.only in mutant.name]
    print(f"{len(mutants)} mutants", flush=True)
    if not options.coverage:
        mutants = shuffle(mutants, options.sample)[options.first : options.first + options.count]
    name = "coverage" if options.coverage else "score"
    record = options.record or REPOSITORY / "build" / "mutation" / f"{name}-{options.simulator or 'checkout'}.json"
    tallies = load(record)
    harmless = {name for names in tomllib.loads(HARMLESS.read_text()).values() for name in names}
    with tempfile.TemporaryDirectory() as folder:
        if options.simulator:
            _use_simulator(options.simulator, folder)
        tried = [mutant for mutant in mutants if mutant.name not in harmless]
        _run_seeds(tried, tallies, record, options)
    _report(mutants, tallies, harmless, is_coverage=options.coverage)
    return 0


def find_all_mutants() -> list[Mutant]:
    left_out = {name for names in LEFT_OUT.values() for name in names.split()}
    paths = [path for pattern in MUTATED for path in sorted(PACKAGE.glob(pattern)) if path.name not in left_out]
    mutants = [mutant for path in paths for mutant in find_mutants(path, str(path.relative_to(PACKAGE)))]
    return [mutant for mutant in mutants if mutant.function not in left_out]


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
    archive = subprocess.check_output(["git", "archive", f"{commit}:sim"], cwd=REPOSITORY)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    importlib.import_module("sim").__path__[:] = [folder]


def _run_seeds(mutants: list[Mutant], tallies: dict[str, Tally], record: Path, options: argparse.Namespace) -> None:
    trial = Trial()
    plant(mutants, trial.choose, trial.live)
    make_run: Any = importlib.import_module("sim.runs.cluster").Run
    own = [tallies.setdefault(mutant.name, Tally()) for mutant in mutants]
    runs_max = 0 if options.coverage else options.runs
    gc.freeze()
    gc.disable()  # as in sim.runner
    for seed in range(options.seeds):
        due = [at for at, tally in enumerate(own) if tally.needs(seed, runs_max)]
        if options.coverage:
            due = [at for at in due if not own[at].untried]
        if not due:
            continue
        run, only_noted = make_run(seed), {at for at in due if not own[at].may_run(seed, runs_max)}
        fault, faults = trial.run(due, run.find_fault, partial(getattr, run.schedule, "now"), only_noted)
        if fault:
            print(f"seed {seed} is left out, because it fails without a mutant: {fault[:200]}", flush=True)
            faults = {}
        for at in due:
            own[at].note(seed, faults.get(at), was_tried=at not in only_noted)
        save(record, tallies)
        found = sum(map(bool, faults.values()))
        print(f"seed {seed}: {len(faults)} made a difference, {found} found", file=sys.stderr, flush=True)
        del run
        gc.collect()


def _report(mutants: list[Mutant], tallies: dict[str, Tally], harmless: set[str], *, is_coverage: bool) -> None:
    others = {mutant.name: tallies[mutant.name] for mutant in mutants if mutant.name not in harmless}
    for name, tally in sorted(others.items()):
        if not (tally.runs or tally.untried):
            print(f"made no difference in {tally.next_seed} seeds: {name}")
        elif not tally.fault and not is_coverage:
            print(f"survived {tally.runs} of {tally.next_seed} seeds, {len(tally.untried)} not tried yet: {name}")
    if not is_coverage:
        seeds = [tally.found_by for tally in others.values() if tally.fault]
        counts = ", ".join(f"{sum(seed < limit for seed in seeds)} below seed {limit}" for limit in REPORTED_SEEDS)
        print(f"{len(mutants)} mutants, {len(mutants) - len(others)} harmless")
        print(f"found {len(seeds)} of the other {len(others)}: {counts}")


if __name__ == "__main__":
    sys.exit(main())
