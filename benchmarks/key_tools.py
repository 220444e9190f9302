"""`etcdctl ls`, `export` and `import` on one member of ours, beside upstream's `etcdctl get --prefix -w json`.

    python -m benchmarks.key_tools [--keys 500000] [--rounds 3]

The keys have values of 1,000 bytes, and lie in 20 folders. Both a member of ours and one of upstream import them.
Upstream's `get` reads from each, and the faster one sets the target. `key_shapes` adds other shapes of keys.
The exit code is 1 if a target is missed.
"""

import argparse
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.key_shapes import measure_shapes
from benchmarks.member import Contender, Member, running_member
from benchmarks.process import BenchError, clean_environment
from etcdkit.client.keys.export_file import export_line, read_export
from etcdkit.pb.kv_pb2 import KeyValue

FOLDERS: Final = 20
VALUE_BYTES: Final = 1000
LS_SECONDS_MAX: Final = 1.0
MEMORY_MIB_MAX: Final = 150
EXPORT_RATIO_MAX: Final = 2.0
GET: Final = ("get", "/bench/", "--prefix", "-w=json")


class CommandCost(NamedTuple):
    seconds: float
    cpu_seconds: float
    member_cpu_seconds: float
    peak_mib: float  # at least that of this process, which Linux passes on to a child


def make_pairs(count: int) -> Iterator[tuple[bytes, bytes]]:
    values = random.Random(1)
    for number in range(count):
        yield b"/bench/%02d/%08d" % (number * FOLDERS // count, number), values.randbytes(VALUE_BYTES)


def run_etcdctl(whose: Contender, member: Member, output: Path, *words: str) -> CommandCost:
    command = [str(whose.executable.with_name("etcdctl")), f"--endpoints={member.address}", "--command-timeout=10m"]
    with output.open("wb") as out:
        began, member_cpu = time.monotonic(), member.cpu_seconds()
        with subprocess.Popen([*command, *words], stdout=out, env=clean_environment()) as process:
            _, status, usage = os.wait4(process.pid, 0)
        seconds = time.monotonic() - began
    if status:
        raise BenchError(f"etcdctl {words[0]} has failed")
    cpu_seconds = usage.ru_utime + usage.ru_stime
    return CommandCost(seconds, cpu_seconds, member.cpu_seconds() - member_cpu, usage.ru_maxrss / 1024)


def measure(folder: Path, keys: int, rounds: int) -> dict[str, list[CommandCost]]:
    export, listing, other = folder / "export", folder / "listing", folder / "other"
    with export.open("wb") as file:
        file.writelines(export_line(KeyValue(key=key, value=value)) for key, value in make_pairs(keys))
    for name in ("ours", "upstream"):
        (folder / name).mkdir()
    with (
        running_member(Contender.OURS, folder / "ours") as ours,
        running_member(Contender.ETCD, folder / "upstream") as upstream,
    ):
        costs = {"import": [run_etcdctl(Contender.OURS, ours, other, "import", str(export))]}
        costs["import, upstream member"] = [run_etcdctl(Contender.OURS, upstream, other, "import", str(export))]
        for _ in range(rounds):
            for suffix, member in ((", upstream member", upstream), ("", ours)):
                turn = {
                    "ls": run_etcdctl(Contender.OURS, member, listing, "ls", "/bench/"),
                    "export": run_etcdctl(Contender.OURS, member, export, "export", "/bench/"),
                    "get": run_etcdctl(Contender.ETCD, member, other, *GET),
                }
                for name, cost in turn.items():
                    costs.setdefault(name + suffix, []).append(cost)
    check_results(listing, export, keys)
    return costs


def check_results(listing: Path, export: Path, keys: int) -> None:
    if listing.read_text().split() != [f"/bench/{number:02d}/" for number in range(FOLDERS)]:
        raise BenchError("ls has not listed the folders")
    with export.open("rb") as file:
        exported = ((each.key, each.value) for each in read_export(file))
        if any(found != wanted for found, wanted in zip_longest(exported, make_pairs(keys))):
            raise BenchError("the export differs from what was imported")


def report(costs: dict[str, list[CommandCost]], shapes: list[tuple[str, float, float]]) -> bool:
    """Print the medians; return whether all targets are met."""
    medians = {name: CommandCost(*map(statistics.median, zip(*runs, strict=True))) for name, runs in costs.items()}
    print(" " * 24, *(f"{title:>12}" for title in ("seconds", "CPU", "member's CPU", "peak MiB")))
    for name, cost in sorted(medians.items()):
        print(f"{name:24}", *(f"{figure:12.2f}" for figure in cost))
    get_seconds = min(medians["get"].seconds, medians["get, upstream member"].seconds)
    targets = (
        ("ls, seconds", medians["ls"].seconds, LS_SECONDS_MAX),
        ("export and import, MiB", max(run.peak_mib for run in costs["export"] + costs["import"]), MEMORY_MIB_MAX),
        ("export / get", medians["export"].seconds / get_seconds, EXPORT_RATIO_MAX),
        *shapes,
    )
    for name, figure, most in targets:
        print(f"{name}: {figure:.2f}, at most {most}: {'ok' if figure <= most else 'MISSED'}")
    return all(figure <= most for _, figure, most in targets)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=500_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if options.keys < FOLDERS or options.rounds < 1:
        parser.error(f"it needs at least {FOLDERS} keys and one round")
    try:
        with tempfile.TemporaryDirectory(prefix="etcdkit-bench-") as folder:
            costs = measure(Path(folder), options.keys, options.rounds)
            return 0 if report(costs, measure_shapes(Path(folder, "shapes"))) else 1
    except BenchError as error:
        print(error, file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
