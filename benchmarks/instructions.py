"""Counts the instructions of a request with callgrind: `python -m benchmarks.instructions --help`.

Times on a shared machine cannot show a change of 2 %; this count can. README.md has the method.
"""

import argparse
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.__main__ import EXIT_FAILED, EXIT_INTERRUPTED, end_as_by_ctrl_c
from benchmarks.cluster import Cluster, running_cluster
from benchmarks.everyday import COMMIT_WAIT_SECONDS, Everyday, build_client, start_client
from benchmarks.h2load import h2load_command
from benchmarks.lockstep import Lockstep
from benchmarks.member import Build, Contender, check_executable, running_member
from benchmarks.process import BenchError, end_all, end_process, start_process
from benchmarks.scenario import Workbench, check_equal, revision_of
from benchmarks.secured import with_client_certificates

# They create two thirds of the keys.
WARM_UP_UPDATES: Final = 200
# Two commits of the store: each comes a second after the first update that the last one did not have.
UPDATES: Final = 122
# A multiple of the times between two probes of a peer, and between two reviews of its certificate.
IDLE_SECONDS: Final = 21
HEARTBEAT_SECONDS: Final = 0.1
# The resolution of the event loop's timers. A leader tells its followers of a commit after this time.
TIMER_SECONDS: Final = 0.001
BUSY_CLIENTS: Final = 100
BUSY_PUTS: Final = 10_000
BUSY_WARM_UP_PUTS: Final = 1000
# About what a put takes without callgrind.
BUSY_PUT_SECONDS: Final = 20e-6
# The names that mypyc gives to the bodies of functions.
COMPILED_PREFIX: Final = "CPyDef_"


@dataclass(slots=True)
class Count:
    """The sum of callgrind's files, for `units` requests or seconds."""

    name: str
    title: str
    units: int
    files: Sequence[Path]
    by_library: Counter[str] = field(default_factory=Counter)
    by_function: Counter[str] = field(default_factory=Counter)
    with_callees: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        for path in self.files:
            self._add(path)

    @property
    def instructions(self) -> float:
        return self.by_library.total() / self.units

    def _add(self, path: Path) -> None:
        """The format is in chapter 3 of Valgrind's technical documentation."""
        library = function = ""
        is_call = False
        for line in path.read_text().splitlines():
            key, _, value = line.partition("=")
            if key == "ob":
                library = Path(value).name.partition(".")[0]
            elif key == "fn":
                function = value.partition("'")[0]  # without the depth of a recursion
            elif line[:1].isdigit():
                instructions = int(line.partition(" ")[2] or 0)
                self.with_callees[function] += instructions
                if not is_call:
                    self.by_library[library] += instructions
                    self.by_function[function] += instructions
            is_call = key == "calls"

    def describe(self, lines_max: int) -> Iterator[str]:
        yield f"{self.title}: {self.instructions:,.0f} instructions"
        compiled = Counter({name: n for name, n in self.with_callees.items() if name.startswith(COMPILED_PREFIX)})
        tables = {"libraries": self.by_library, "functions": self.by_function, "with their callees": compiled}
        for title, costs in tables.items() if lines_max else ():
            yield f"  {title}"
            for name, cost in costs.most_common(lines_max):
                yield f"  {cost / self.units:12,.0f}  {name.removeprefix(COMPILED_PREFIX)}"


class EverydayLoad:
    """One update at a time, at the everyday pace of the members' clock."""

    def __init__(self, lockstep: Lockstep, cluster: Cluster, client: subprocess.Popen[bytes]) -> None:
        self._lockstep = lockstep
        self._client = client
        leader = cluster.leader.pid
        # The leader gets each acknowledgement in a turn of its own, as it does on separate machines.
        self._order = [pid for each in cluster.members if each.pid != leader for pid in (leader, each.pid)]

    def update(self, count: int) -> None:
        requests, answers = self._client.stdin, self._client.stdout
        assert requests and answers
        for _ in range(count):
            os.write(requests.fileno(), b"1 0\n")
            self.wait(0)
            self.wait(TIMER_SECONDS)
            while not select.select([answers], [], [], 0)[0]:  # the first update also waits for all connections
                self.wait(TIMER_SECONDS)
            if not answers.readline():
                raise BenchError("the client failed")
            self.wait(1 / Everyday().updates_per_second - TIMER_SECONDS)

    def idle(self, seconds: float) -> None:
        for _ in range(round(seconds / HEARTBEAT_SECONDS)):
            self.wait(HEARTBEAT_SECONDS)

    def wait(self, seconds: float) -> None:
        """Let this time pass, and then let all run until none has work."""
        self._lockstep.advance(seconds)
        while self._lockstep.run(self._order, self._client):
            pass


def count_everyday(bench: Workbench, program: Build, folder: Path) -> Iterator[Count]:
    access = with_client_certificates(folder)
    with (
        Lockstep(folder) as lockstep,
        running_cluster(program, folder, access, launchers=[lockstep.launcher] * 3) as cluster,
    ):
        with lockstep.control, ExitStack() as running:
            client = start_client(build_client(bench), cluster.members, folder / "client.log")
            running.callback(end_process, client)
            load, updates = EverydayLoad(lockstep, cluster, client), bench.count(UPDATES)
            load.update(bench.count(WARM_UP_UPDATES))
            lockstep.begin_count()
            load.update(updates)
            yield Count("everyday", "an everyday update, on three members", updates, lockstep.end_count())
            load.idle(COMMIT_WAIT_SECONDS)
            lockstep.begin_count()
            load.idle(IDLE_SECONDS)
            yield Count("idle", "an idle second, on three members", IDLE_SECONDS, lockstep.end_count())
        cluster.check_agreement()


def count_busy(bench: Workbench, program: Build, folder: Path) -> Iterator[Count]:
    body, puts = bench.body_file(messages.put()), bench.count(BUSY_PUTS)
    with Lockstep(folder) as lockstep, running_member(program, folder, launcher=lockstep.launcher) as member:

        def put(count: int) -> None:
            load = h2load_command(
                member.address, messages.PUT_PATH, body, connections=BUSY_CLIENTS, streams=1, requests=count
            )
            with (folder / "client.log").open("wb") as log:
                client = start_process(load, log=log)
            while client.poll() is None:
                lockstep.advance(BUSY_CLIENTS * BUSY_PUT_SECONDS * lockstep.run([member.pid], client))

        before = revision_of(member)
        with lockstep.control:
            put(BUSY_WARM_UP_PUTS)
            lockstep.begin_count()
            put(puts)
            files = lockstep.end_count()
        check_equal("revisions", expected=before + BUSY_WARM_UP_PUTS + puts, found=revision_of(member))
    yield Count("busy", f"a put of {BUSY_CLIENTS} busy clients, on one member", puts, files)


LOADS: Final = {"everyday": count_everyday, "busy": count_busy}


def parse(arguments: list[str]) -> argparse.Namespace:
    about = "Counts instructions with callgrind. The load `everyday` also counts an idle second."
    parser = argparse.ArgumentParser(prog="python -m benchmarks.instructions", description=about)
    parser.add_argument("loads", nargs="+", choices=LOADS, metavar="LOAD", help=", ".join(LOADS))
    parser.add_argument("--bin", type=Path, metavar="FOLDER", help="has the `etcd` of any release; default: ours")
    parser.add_argument("--top", type=int, default=10, metavar="N", help="lines in each table of costs; default 10")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="gets callgrind's files, for callgrind_annotate")
    return parser.parse_args(arguments)


def report(count: Count, options: argparse.Namespace) -> None:
    print(*count.describe(options.top), sep="\n", flush=True)
    if options.keep:
        options.keep.mkdir(parents=True, exist_ok=True)
        for number, path in enumerate(count.files):
            shutil.copy(path, options.keep / f"{count.name}.{number}")


def main(arguments: list[str]) -> int:
    options = parse(arguments)
    signal.signal(signal.SIGTERM, end_as_by_ctrl_c)
    try:
        program = Build(options.bin.absolute() / "etcd" if options.bin else Contender.OURS.executable)
        check_executable(program.executable)
        with tempfile.TemporaryDirectory(prefix="bench-") as top:
            for name in options.loads:
                folder = Path(tempfile.mkdtemp(dir=top))
                for count in LOADS[name](Workbench(Path(top)), program, folder):
                    report(count, options)
    except BenchError as error:
        print(error, file=sys.stderr)
        return EXIT_FAILED
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    finally:
        end_all()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
