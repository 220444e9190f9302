"""The rows: who runs beside the bystander. `clients/neighbours/kinds.go` has what each kind does.

Each pair of a kind, a pace, a route and one or many occurs. Many neighbours together ask for more than the budget.
"""

from dataclasses import dataclass
from typing import Final, Literal


@dataclass(frozen=True, slots=True)
class Neighbours:
    """Clients that do the same, each on its own connection."""

    kind: str
    pace: Literal["fast", "slow", "hung"]
    clients: int
    route: Literal["grpc", "gateway", "proxy"]
    keys: int = 1  # written before the load; for watches, in each period
    size: int = 5_000  # of a value, in bytes
    calls: int = 1  # in flight on each connection
    period: float = 1.0  # the least time from one start of a call to the next, in seconds

    @property
    def name(self) -> str:
        return f"{self.kind}-{self.pace}-{self.clients}-{self.route}"


# These two do not fit into the page cache.
LARGE_STORES: Final = ("history", "cold")
_ALONE: Final = (
    Neighbours("list", "slow", 1, "grpc", keys=8_000),
    Neighbours("list", "slow", 12, "gateway", keys=3_000),
    Neighbours("list", "hung", 40, "grpc", keys=3_000),
    Neighbours("list", "fast", 40, "proxy", keys=3_000, period=8),
    Neighbours("watch", "slow", 24, "grpc", keys=20, period=0.04),
    Neighbours("watch", "fast", 300, "gateway", size=1_000_000, period=8),
    Neighbours("watch", "hung", 40, "gateway", keys=200, period=0.5),
    Neighbours("watch", "slow", 1, "proxy", keys=200, period=0.5),
    Neighbours("resume", "slow", 40, "grpc", keys=2_000),
    Neighbours("resume", "fast", 1, "gateway", keys=4_000),
    Neighbours("resume", "hung", 40, "proxy", keys=3_000),
    Neighbours("upload", "fast", 10, "grpc", size=1_000_000, calls=15, period=8),
    Neighbours("upload", "slow", 25, "grpc", size=1_400_000, calls=4),
    Neighbours("upload", "hung", 150, "gateway", size=1_000_000),
    Neighbours("upload", "slow", 1, "proxy", size=1_400_000),
    Neighbours("backup", "slow", 6, "grpc", keys=5_000),
    Neighbours("backup", "fast", 1, "gateway", keys=5_000, period=4),
    Neighbours("backup", "hung", 1, "proxy", keys=5_000),
    Neighbours("history", "fast", 1, "grpc", keys=900, size=600_000, period=8),
)
ROWS: Final[dict[str, tuple[Neighbours, ...]]] = {
    **{group.name: (group,) for group in _ALONE},
    "mixed": (
        Neighbours("list", "slow", 4, "grpc", keys=3_000),
        Neighbours("list", "fast", 2, "proxy", keys=1_000),
        Neighbours("watch", "slow", 12, "gateway", keys=200),
        Neighbours("resume", "hung", 20, "grpc", keys=2_000),
        Neighbours("upload", "slow", 30, "grpc", size=1_400_000),
        Neighbours("backup", "slow", 2, "grpc"),
    ),
    # These need little memory, but can keep the event loop busy.
    "pause-lease": (Neighbours("lease", "fast", 1, "grpc", keys=30_000, size=10, calls=200, period=4),),
    "pause-gateway": (Neighbours("watch", "fast", 800, "gateway", keys=60, size=300, period=4),),
    "pause-deleted": (Neighbours("deleted", "fast", 20, "grpc", keys=50_000, size=10),),
    "pause-cold": (Neighbours("cold", "fast", 1, "grpc", keys=90_000, size=6_000, period=0.1),),
}


def select(patterns: list[str]) -> list[str]:
    """Return the rows whose names have all words of a pattern, or all rows without one."""
    chosen = []
    for pattern in patterns:
        found = [name for name in ROWS if set(pattern.split("-")) <= set(name.split("-"))]
        if not found:
            raise ValueError(f"no row matches {pattern}; the rows are {', '.join(ROWS)}")
        chosen += found
    return list(dict.fromkeys(chosen or ROWS))
