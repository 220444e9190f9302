"""The table of scenarios, and the differences that are intended."""

from fnmatch import fnmatchcase
from functools import partial
from itertools import permutations, product

from tests.compare.directory import DAMAGES, VICTIMS, damage_directories
from tests.compare.leader import FAULTS, fail_leader
from tests.compare.maintenance import ROOMS, overlap

DELAYS_MS = (50, 250, 600, 1500)
REQUESTED_TASKS = ("compaction", "defragmentation", "snapshot", "hash", "catch_up")
TASK_PAIRS = [
    *permutations(REQUESTED_TASKS, 2),
    *product(["scrub"], REQUESTED_TASKS),
    ("defragmentation", "defragmentation"),
    ("snapshot", "snapshot"),
]

# Refusals that prevent a loss: the previous releases, the scenarios and the waits as patterns, and then the reason.
INTENDED_WAITS = []


def list_scenarios():
    for name, fault in FAULTS.items():
        yield f"leader/{name}/no-delay", partial(fail_leader, fault=fault)
        for delay_ms in DELAYS_MS:
            yield f"leader/{name}/disks-{delay_ms}ms", partial(fail_leader, fault=fault, sync_ms=delay_ms)
            yield f"leader/{name}/links-{delay_ms}ms", partial(fail_leader, fault=fault, round_trip_ms=delay_ms)
    for damage, count, end in product(DAMAGES, VICTIMS, ("stays", "returns")):
        scenario = partial(damage_directories, damage=damage, victims=VICTIMS[count], returns=end == "returns")
        yield f"directory/{damage}/{count}/{end}", scenario
    for (first, second), room in product(TASK_PAIRS, ROOMS):
        name = f"maintenance/{first}+{second}/{room}".replace("_", "-")
        yield name, partial(overlap, first=first, second=second, room=ROOMS[room])


SCENARIOS = dict(list_scenarios())


def select(patterns):
    """Return the names that contain one of the patterns, or all names. A pattern without a match is an error."""
    selected = []
    for pattern in patterns or ["*"]:
        found = [name for name in SCENARIOS if fnmatchcase(name, f"*{pattern}*")]
        if not found:
            raise ValueError(f"no scenario matches {pattern!r}")
        selected += found
    return list(dict.fromkeys(selected))


def find_reasons(previous_release, scenario, waits):
    """Return the reason for each of these waits that may be longer than in the previous release."""
    return {
        wait: reason
        for *patterns, reason in INTENDED_WAITS
        for wait in waits
        if all(map(fnmatchcase, (previous_release, scenario, wait), patterns))
    }
