"""The table of scenarios, and the differences that are intended."""

from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from itertools import permutations, product

from tests.compare.directory import DAMAGES, VICTIMS, damage_directories
from tests.compare.leader import FAULTS, fail_leader, slow_links
from tests.compare.maintenance import ROOMS, overlap

DELAYS_MS = (50, 250, 600, 1500)
TUNED = ("--heartbeat-interval=500", "--election-timeout=5000")
REQUESTED_TASKS = ("compaction", "defragmentation", "snapshot", "hash", "catch_up")
TASK_PAIRS = [
    *permutations(REQUESTED_TASKS, 2),
    *product(["scrub"], REQUESTED_TASKS),
    ("defragmentation", "defragmentation"),
    ("snapshot", "snapshot"),
]


@dataclass
class Intended:
    """Waits that may be longer than in a previous release. The first three fields are patterns."""

    previous: str
    scenarios: str
    waits: str
    seconds_max: float  # NEVER for a refusal
    reason: str


IN_TURN = "Both at once, or a compaction in large commits, can fill a small disk and stop the member."
ELECTION = "An election on such disks is slow. But the frozen leader renewed no lease, so clients lost their locks."
INTENDED_WAITS = [
    Intended("0.[45].*", "maintenance/defragmentation+compaction/*", "during: second task", 30, IN_TURN),
    Intended("0.[45].*", "maintenance/compaction+defragmentation/little-room", "during: second task", 30, IN_TURN),
    Intended("0.[45].0", "leader/frozen/disks-1500ms", "during: put", 20, ELECTION),
    Intended("0.[45].0", "leader/frozen/disks-1500ms", "during: read*", 20, ELECTION),
]


def list_scenarios():
    for name, fault in FAULTS.items():
        yield f"leader/{name}/no-delay", partial(fail_leader, fault=fault)
        for delay_ms in DELAYS_MS:
            yield f"leader/{name}/disks-{delay_ms}ms", partial(fail_leader, fault=fault, sync_ms=delay_ms)
            yield f"leader/{name}/links-{delay_ms}ms", partial(fail_leader, fault=fault, round_trip_ms=delay_ms)
    for size, delay_ms in ((5, 350), (3, 600)):
        yield f"links/{size}-members/{delay_ms}ms", partial(slow_links, size=size, round_trip_ms=delay_ms)
    yield "links/5-members/1500ms", partial(slow_links, size=5, round_trip_ms=1500, flags=TUNED)
    for damage, count, end in product(DAMAGES, VICTIMS, ("stays", "returns")):
        scenario = partial(damage_directories, damage=damage, victims=VICTIMS[count], returns=end == "returns")
        yield f"directory/{damage}/{count}/{end}", scenario
    for (first, second), room in product(TASK_PAIRS, ROOMS):
        name = f"maintenance/{first}+{second}/{room}".replace("_", "-")
        yield name, partial(overlap, first=first, second=second, room=ROOMS[room])


SCENARIOS = dict(list_scenarios())


def select(patterns, scenarios=SCENARIOS):
    """Return the names that contain one of the patterns, or all names. A pattern without a match is an error."""
    selected = []
    for pattern in patterns or ["*"]:
        found = [name for name in scenarios if fnmatchcase(name, f"*{pattern}*")]
        if not found:
            raise ValueError(f"no scenario matches {pattern!r}")
        selected += found
    return list(dict.fromkeys(selected))


def find_intended(previous_release, scenario, waits):
    """Return the row of INTENDED_WAITS for each of these waits that has one."""
    return {
        wait: row
        for row in INTENDED_WAITS
        if fnmatchcase(previous_release, row.previous) and fnmatchcase(scenario, row.scenarios)
        for wait in waits
        if fnmatchcase(wait, row.waits)
    }
