"""A row of the sweep: a process to measure, and the work to give it."""

import enum
import tempfile
from collections.abc import Callable, Hashable, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Protocol, cast

from benchmarks.process import BenchError
from benchmarks.sweep.shapes import Pair, Shape

OURS: Final = "ours"
UPSTREAM: Final = ("3.7.5",)
# The newest upstream with the v2 API.
UPSTREAM_V2: Final = ("3.5.37",)
NO_PEER: Final = ()

# One turn of a row. It raises BenchError if an answer is wrong.
Action = Callable[[], object]


class Lacking(Exception):
    """This side does not have the feature."""


class Cost(enum.Enum):
    """How the CPU time of a row is counted."""

    TURN = "the median turn"
    WRITES = "the mean turn, with the commit that follows the last one"
    COMMAND = "the cheapest turn, less the cheapest one at size 1"
    START = "the cheapest turn; it is left out of the mean"


class Measured(Protocol):
    def cpu_seconds(self) -> float:
        """Return the CPU time that it has used so far."""


class Lab:
    """Holds what the rows of one interface share, such as a filled member."""

    def __init__(self, folder: Path, ours: Path, stack: ExitStack) -> None:
        self.ours = ours  # the folder of our programs
        self.has_written = False  # a member may still have to commit
        self._folder = folder
        self._stack = stack
        self._shared: dict[Hashable, Any] = {}

    def share[Shared](self, key: Hashable, start: Callable[[], AbstractContextManager[Shared]]) -> Shared:
        """Return what was started for this key, or start it."""
        if key not in self._shared:
            self._shared[key] = self._stack.enter_context(start())
            self.has_written = True
        return cast(Shared, self._shared[key])

    def remember[Shared](self, key: Hashable, make: Callable[[], Shared]) -> Shared:
        """Like `share`, for what needs no closing."""
        return self.share(key, lambda: nullcontext(make()))

    def new_folder(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self._folder))


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One turn of one side at one size."""

    lab: Lab
    row_name: str
    side: str  # OURS, or the name of a peer
    shape: Shape
    size: int
    is_large: bool
    prefix: bytes  # no other turn writes below it
    stack: ExitStack  # closed at the end of the row
    # Waits for what the turn has set off. They run after the last turn, so that all turns wait at the same time.
    endings: list[Action] = field(default_factory=list)

    @property
    def stored(self) -> Sequence[Pair]:
        """The keys of a filled store, in the order of their writes."""
        return self.shape.pairs(self.size)

    @property
    def fresh(self) -> Sequence[Pair]:
        """Keys for this turn to write."""
        return self.shape.pairs(self.size, self.prefix)


@dataclass(frozen=True, slots=True)
class Row[Target: Measured]:
    name: str
    size: int  # the smaller one, before the seed scales it
    unit: str  # what the size counts
    target: Callable[[Case], Target]
    prepare: Callable[[Target, Case], Action]  # it is not measured
    cost: Cost = Cost.TURN
    peers: tuple[str, ...] = UPSTREAM
    is_sort: bool = False  # it may grow faster than its size
    has_large_values: bool = False  # of some kB, as Kubernetes' objects have


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise BenchError(f"wrong {what}: {found!r:.120} instead of {expected!r:.120}")


def repeated(times: int, action: Action) -> Action:
    return lambda: [action() for _ in range(times)]
