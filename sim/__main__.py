"""Many seeds on all processors, and what is wrong with those that fail.

python -m sim --seeds 300 --first 0       run seeds 0 .. 299
python -m sim --replay 17                 one seed, with its whole trace
python -m sim --seeds 300 --auto-join     only seeds with --auto-join: 9, 19 .. 2999
"""

import argparse
import sys
from collections import Counter
from collections.abc import Sequence
from itertools import count, islice

from sim.faults.cues import Rare
from sim.runner import run_seeds
from sim.runs.cluster import Outcome, Run
from sim.settings import has_auto_join

# A long run says how far it is after so many.
PROGRESS_SEEDS = 1_000
# So many seeds must reach each rare state.
RARE_STATE_SEEDS = 2_000
# Event kinds of the summary line. They show whether the seeds caused enough faults.
TOLD_KINDS = (
    "ambush",
    "crash",
    "pause",
    "cut",
    "storm",
    "leader",
    "install",
    "conf",
    "version",
    "stranded",
    "wipe",
    "attach",
    "second",
    "disks lost",
)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run what the arguments say; return the exit status: 1 if a seed failed, or a rare state was missed."""
    parser = argparse.ArgumentParser(prog="python -m sim", description=__doc__, add_help=True)
    parser.add_argument("--seeds", type=int, default=300, metavar="N", help="how many")
    parser.add_argument("--first", type=int, default=0, metavar="K", help="the first of them")
    parser.add_argument("--processes", type=int, default=0, metavar="P", help="at once; 0: as many as processors")
    parser.add_argument("--replay", type=int, metavar="SEED", help="run one seed and print its trace")
    parser.add_argument("--auto-join", action="store_true", help="only seeds with --auto-join")
    chosen = parser.parse_args(arguments)
    if chosen.replay is not None:
        return replay(chosen.replay)
    events = operations = failed = 0
    counts: Counter[str] = Counter()
    reached: Counter[Rare] = Counter()
    seeds = (seed for seed in count(chosen.first) if has_auto_join(seed) or not chosen.auto_join)
    for done, outcome in enumerate(run_seeds(list(islice(seeds, chosen.seeds)), chosen.processes), 1):
        events += outcome.events
        operations += outcome.operations
        counts.update(outcome.counts)
        reached.update(outcome.rare_states)
        if outcome.fault:
            failed += 1
            print(describe_failure(outcome), flush=True)
        if done % PROGRESS_SEEDS == 0:
            print(f"up to seed {outcome.seed}: {failed} failed", file=sys.stderr, flush=True)
    print("seeds  rare state")
    for state in Rare:
        print(f"{reached[state]:5}  {state}")
    missed = [state for state in Rare if not reached[state]]
    is_weak = bool(missed) and chosen.seeds >= RARE_STATE_SEEDS and not chosen.auto_join
    if is_weak:
        print(f"FAILED: no seed reached: {'; '.join(missed)}")
    told = ", ".join([f"{counts[kind]} {kind}" for kind in TOLD_KINDS])
    print(f"{chosen.seeds} seeds, {failed} failed: {events} events, {operations} operations, {told}")
    return 1 if failed or is_weak else 0


def replay(seed: int) -> int:
    """Run a seed and print every line of its trace."""
    run = Run(seed)
    fault = run.find_fault()
    print(run.settings)
    print("\n".join(run.trace.lines()))
    print(f"seed {seed}: {fault or 'all is well'}\ndigest {run.trace.digest()}")
    return 1 if fault else 0


def describe_failure(outcome: Outcome) -> str:
    """Return the report of a failed seed: the end of its trace, the fault, and how to replay it."""
    return "\n".join(
        [
            f"seed {outcome.seed} FAILED",
            *outcome.tail,
            outcome.fault,
            f"replay: python -m sim --replay {outcome.seed}",
            "",
        ]
    )


if __name__ == "__main__":
    sys.exit(main())
