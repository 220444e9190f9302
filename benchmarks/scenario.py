"""The interface of a scenario: its rows in the table, and one measurement of one contender."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from benchmarks import messages
from benchmarks.access import Access
from benchmarks.member import Contender, Member, running_member
from benchmarks.process import BenchError
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.blocking import BlockingChannel

# --quick: a fiftieth of all counts, to check that everything works.
QUICK_DIVISOR: Final = 50
# The warm-up has a tenth of the measured calls, to fill caches and heaps.
WARM_UP_DIVISOR: Final = 10
CHECK_SECONDS_MAX: Final = 60.0
FLEET_CLIENTS: Final = 2_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One line of the table."""

    name: str
    title: str
    unit: str
    # Our result divided by etcd's; None: no target.
    target: float | None
    lower_is_better: bool = False
    # The target applies to our result alone, not to the ratio.
    target_is_ours: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """One contender's result in one round. Times are microseconds of CPU time per request (or event)."""

    value: float
    server_cpu_us: float | None = None
    # The client's use of its core; near 1.0 the client is the limit, not the server.
    client_busy: float | None = None
    anonymous_mib: float | None = None
    # The number of failed requests, in scenarios that go on after one.
    failed: int | None = None
    # The longest request of the load that ran beside the measured work.
    longest_ms: float | None = None
    disk_mib: float | None = None
    # Why this row was not measured, in scenarios that go on with their other rows. The value then means nothing.
    error: str | None = None


class Workbench:
    """The place for measurements: a temporary folder, emptied after each one, and the size of the counts."""

    def __init__(
        self, folder: Path, *, quick: bool = False, fleet_clients: int = FLEET_CLIENTS, storm_factor: int = 1
    ) -> None:
        self.folder = folder
        self.quick = quick
        self.fleet_clients = fleet_clients
        self.storm_factor = storm_factor

    def count(self, full: int) -> int:
        """Return the count to use: `full`, or less with --quick."""
        return max(1, full // QUICK_DIVISOR) if self.quick else full

    def seconds(self, full: float) -> float:
        return full / QUICK_DIVISOR if self.quick else full

    def warm_up(self, count: int) -> int:
        return max(1, count // WARM_UP_DIVISOR)

    @contextmanager
    def fresh_folder(self) -> Iterator[Path]:
        """Yield an empty folder, and remove it at the end. Earlier measurements' data is synced to disk first."""
        with tempfile.TemporaryDirectory(dir=self.folder) as name:
            os.sync()
            yield Path(name)

    @contextmanager
    def fresh_member(self, contender: Contender) -> Iterator[Member]:
        """Start a member without data."""
        with self.fresh_folder() as folder, running_member(contender, folder) as member:
            yield member

    def body_file(self, message: bytes) -> Path:
        """Write the file that h2load posts."""
        path = self.folder / "body"
        path.write_bytes(messages.framed(message))
        return path


class Server(Protocol):
    """The measured server: a member, or a cluster through its leader."""

    @property
    def address(self) -> str:
        """The address for the calls."""

    @property
    def access(self) -> Access:
        """The access settings for the calls."""

    def cpu_seconds(self) -> float:
        """Return the CPU time that all of its processes have used so far."""


class Scenario(Protocol):
    """Measures one or several rows at once."""

    @property
    def rows(self) -> tuple[Row, ...]: ...

    @property
    def rounds_max(self) -> int | None:
        """The maximum number of rounds, for long measurements whose results hardly vary; None: no maximum."""

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        """Return one result per row that applies to the contender, by its name. Raises BenchError."""


@contextmanager
def asking(server: Server) -> Iterator[BlockingChannel]:
    """Yield a channel for preparations and checks."""
    channel = server.access.channel(server.address)
    try:
        yield channel
    finally:
        channel.close()


def revision_of(server: Server) -> int:
    with asking(server) as channel:
        answer = channel.unary(messages.RANGE_PATH, messages.range_one(serializable=False), CHECK_SECONDS_MAX)
    return int(rpc_pb2.RangeResponse.FromString(answer).header.revision)


def check_equal(what: str, *, expected: int, found: int) -> None:
    """Raise BenchError if the numbers differ: then the load was not executed, and nothing was measured."""
    if expected != found:
        raise BenchError(f"{what}: {found} where {expected} were to be")
