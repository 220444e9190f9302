"""Starts the members that rows measure. Rows of one interface share them."""

import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from benchmarks.access import OPEN, Access
from benchmarks.children import Children
from benchmarks.environments import python_with_client
from benchmarks.member import REPOSITORY, Build, check_executable, running_member
from benchmarks.process import BenchError, cpu_seconds_of
from benchmarks.sweep.calls import Grpc, Http
from benchmarks.sweep.row import OURS, Case


@dataclass(frozen=True, slots=True)
class Server:
    address: str
    cpu_seconds: Callable[[], float]
    access: Access = OPEN

    def grpc(self, case: Case) -> Grpc:
        """Return a connection that lasts until the end of the row."""
        return case.stack.enter_context(closing(Grpc(self.address, self.access)))

    def http(self, case: Case) -> Http:
        return case.stack.enter_context(closing(Http(self.address)))


def find_program(case: Case, name: str) -> Path:
    path = (case.lab.ours if case.side == OURS else REPOSITORY / ".reference" / case.side) / name
    check_executable(path)
    return path


def find_python(case: Case) -> str:
    return str(case.lab.ours / "python") if case.side == OURS else python_with_client(case.side)


@contextmanager
def new_member(case: Case, access: Access = OPEN, folder: Path | None = None) -> Iterator[Server]:
    with running_member(Build(find_program(case, "etcd")), folder or case.lab.new_folder(), access) as member:
        yield Server(member.address, partial(_cpu_seconds_with_children, member.pid, Children()), access)


@contextmanager
def new_filled(case: Case, access: Access = OPEN, folder: Path | None = None) -> Iterator[Server]:
    with new_member(case, access, folder) as server:
        with closing(Grpc(server.address, access)) as grpc:
            grpc.fill(case.stored, case.shape.txn_puts)
        yield server


def filled(case: Case) -> Server:
    """Return a member with `case.stored`, for rows that write nothing."""
    return case.lab.share(("filled", case.side, case.size, case.shape), lambda: new_filled(case))


def writable(case: Case) -> Server:
    """Return a member for rows that write below `case.prefix`."""
    case.lab.has_written = True
    return case.lab.share(("writable", case.side, case.is_large), lambda: new_member(case))


def separate(case: Case) -> Server:
    """Like `writable`, for a row whose cost depends on the whole store."""
    return case.lab.remember((case.row_name, case.side, case.size), lambda: case.stack.enter_context(new_member(case)))


def of_ours(case: Case) -> Case:
    """All sides of a client or a proxy talk to the same member."""
    return replace(case, side=OURS)


def _cpu_seconds_with_children(pid: int, children: Children) -> float:
    """A member leaves some long work to a child process. Those that it has reaped count in ticks of 10 ms."""
    seconds = cpu_seconds_of(pid)
    for child in children.find_all(pid):
        with suppress(BenchError):  # it has just been reaped
            seconds += cpu_seconds_of(child)
    user, system = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[13:15]
    return seconds + (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")
