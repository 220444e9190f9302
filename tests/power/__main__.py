"""Cuts the power of real members: under load, and at each sync and rename of their operations. Needs root."""

import argparse
import fnmatch
import itertools
import random
import sys
import tempfile
import traceback
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

from tests.power import disk, load, places, refusal, tracer
from tests.power.hosts import Exited, Site
from tests.power.operations import OPERATIONS

# These write both the log and other files. With this prefix they run again, with a `--wal-dir` on a second disk. There
# a sync of the log makes no other change durable, and a move is a copy.
WAL_DIR = "wal-dir-"
WITH_WAL_DIR = (
    "load-single",
    "first-start",
    "snapshot",
    "installation",
    "repair-from-peer",
    "repair-by-replacement",
    "restore",
    "restore-first-start",
)
NAMES = (*load.LOADS, *OPERATIONS, *(WAL_DIR + name for name in WITH_WAL_DIR), "refusal")
# A torn record of the load looks like a flipped bit in less than one of 7,000 cases.
REFUSALS_MAX = 1
FAILURES_MAX = 3


class Run:
    def __init__(self, folder, options):
        self._folder = folder
        self._options = options
        self._rng = random.Random(options.seed)
        self._numbers = itertools.count()
        self._step = ""  # for the report of a failure
        self.counts = Counter()  # of the current load or operation

    @contextmanager
    def _site(self, name, size, flags):
        """A failure ends the block, and is counted. Its logs and images are kept."""
        flags = [*flags, *(["--unsafe-no-fsync"] if self._options.unsafe_no_fsync else [])]
        folder = self._folder / f"{name}-{next(self._numbers)}"
        site, kept = Site(folder, size, self._rng, flags, has_wal_disk=name.startswith(WAL_DIR)), None
        try:
            yield site
        except AssertionError, Exited:
            kept = tempfile.mkdtemp(prefix="power-failed-")
            print(f"FAILED: {name}, {self._step}; see {kept}\n{traceback.format_exc()}", flush=True)
            self.counts["failures"] += 1
        finally:
            site.close(kept)

    def run(self, name):
        self.counts = Counter()
        plain_name = name.removeprefix(WAL_DIR)
        if plain_name in load.LOADS:
            self._run_load(name, *load.LOADS[plain_name])
        elif plain_name in OPERATIONS:
            self._run_operation(name, OPERATIONS[plain_name])
        else:
            with self._site(name, 1, ()) as site:
                self._step = "a torn record that looks like a flipped bit"
                refusal.check_refusal(site)
                self.counts.update(["cuts", "intended refusals"])

    def _run_load(self, name, size, victim_count):
        while self.counts["cuts"] < self._options.cuts and not self.counts["failures"]:
            with self._site(name, size, load.FLAGS) as site:
                self._step = "the first start"
                site.start()
                for number in range(self._options.cuts - self.counts["cuts"]):
                    self._step = f"round {number}"
                    self._count(counts := load.cut_under_load(site, victim_count, number))
                    if counts["refusals"]:
                        assert self.counts["refusals"] <= REFUSALS_MAX, "chance does not explain so many refusals"
                        break

    def _run_operation(self, name, kind):
        cuts = []
        with self._site(name, kind.size, kind.flags) as site:
            self._step = "the run without a cut"
            operation = kind(site)
            found, unsynced = places.trace(operation)
            self.counts["places"], cuts = len(found), self._choose_cuts(found)
            assert not unsynced, f"no sync of the directory follows: {', '.join(map(str, unsynced))}"
            self._make_cuts(operation, cuts)
        while cuts and self.counts["failures"] < FAILURES_MAX:
            with self._site(name, kind.size, kind.flags) as site:
                self._make_cuts(kind(site), cuts)

    def _choose_cuts(self, found):
        """Return them in a random order, in which calls that repeat often tend to come last."""
        repeats = Counter(place[:-1] for place in found)
        cuts = sorted(places.list_cuts(found), key=lambda cut: self._rng.random() * repeats[cut.place[:-1]])
        return [places.AT_THE_END, *cuts[: self._options.sample]]

    def _make_cuts(self, operation, cuts):
        """Take them from the list, so that the others remain after a failure."""
        while cuts:
            self._step = cut = cuts.pop(0)
            self._count(places.cut_at(operation, cut))

    def _count(self, counts):
        self.counts += counts
        if self._options.verbose:
            print(f"  {self._step}: {describe(counts)}", flush=True)


def describe(counts):
    return ", ".join(f"{count} {what}" for what, count in counts.items() if count)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.power", description=__doc__)
    parser.add_argument("patterns", nargs="*", default=["*"], help=f"with * as a wildcard: {', '.join(NAMES)}")
    parser.add_argument("--cuts", type=int, default=334, help="for each load; default: %(default)s")
    parser.add_argument("--sample", type=int, help="only so many random cuts for each operation, and one at its end")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="for the random choices")
    parser.add_argument("--unsafe-no-fsync", action="store_true", help="the control: with this flag, the run must fail")
    parser.add_argument("--verbose", action="store_true", help="print each cut")
    options = parser.parse_args()
    if unknown := [pattern for pattern in options.patterns if not fnmatch.filter(NAMES, pattern)]:
        parser.error(f"nothing matches {', '.join(unknown)}")
    if obstacle := disk.find_obstacle():
        parser.error(obstacle)
    return options


def main():
    options, total = parse_arguments(), Counter()
    folder = Path(tempfile.mkdtemp(prefix="power-")).resolve()
    disk.enter_namespaces(folder)
    try:
        tracer.preload(folder)
        run = Run(folder, options)
        for name in NAMES:
            if any(fnmatch.fnmatch(name, pattern) for pattern in options.patterns):
                run.run(name)
                print(f"{name}: {describe(run.counts)}", flush=True)
                total += run.counts
    finally:
        disk.run("umount", "--lazy", folder)
        folder.rmdir()
    print(f"{total['cuts']} cuts, {total['refusals']} refusals, {total['failures']} failures; seed {options.seed}")
    return 1 if total["failures"] else 0


if __name__ == "__main__":
    sys.exit(main())
