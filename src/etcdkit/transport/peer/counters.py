"""The peer transport's counters: plain numbers that the metrics layer reads on request.

Peers are named by their ids. Snapshots in flight and finished are counted on both sides. Durations are collected until
the reader takes them for its histograms.
"""

import math
from collections import defaultdict, deque
from typing import Final

# Observations kept between two readings. Probing adds one per peer every four seconds: enough for 15 minutes with four
# peers.
OBSERVATIONS_MAX: Final = 1_024

type Observation = tuple[int, float]


class PeerTraffic:
    """What each message to or from one peer adds to. Bytes are those of the messages, as in etcd, without HTTP."""

    def __init__(self) -> None:
        self.sent_bytes = 0
        self.received_bytes = 0
        self.sent_appends = 0  # messages that carry entries or a new commit index


class PeerCounters:
    """Counts per member id."""

    def __init__(self) -> None:
        self.traffic: defaultdict[int, PeerTraffic] = defaultdict(PeerTraffic)
        self.sent_failures: defaultdict[int, int] = defaultdict(int)
        self.received_failures: defaultdict[int, int] = defaultdict(int)
        self.received_appends = 0
        self.active: defaultdict[int, int] = defaultdict(int)  # etcd_network_active_peers: 0 or 1
        self.disconnected: defaultdict[int, int] = defaultdict(int)
        self.snapshot_send_success: defaultdict[int, int] = defaultdict(int)
        self.snapshot_send_failures: defaultdict[int, int] = defaultdict(int)
        self.snapshot_send_inflights: defaultdict[int, int] = defaultdict(int)
        self.snapshot_receive_success: defaultdict[int, int] = defaultdict(int)
        self.snapshot_receive_failures: defaultdict[int, int] = defaultdict(int)
        self.snapshot_receive_inflights: defaultdict[int, int] = defaultdict(int)
        self.round_trips = Observations()
        self.round_trip_summaries: defaultdict[int, Summary] = defaultdict(Summary)
        self.snapshot_sends = Observations()
        self.snapshot_receives = Observations()

    @property
    def sent_bytes(self) -> dict[int, int]:
        """Of the peers that have got any."""
        return {member_id: each.sent_bytes for member_id, each in self.traffic.items() if each.sent_bytes}

    @property
    def received_bytes(self) -> dict[int, int]:
        """Of the peers that have sent any."""
        return {member_id: each.received_bytes for member_id, each in self.traffic.items() if each.received_bytes}


class Summary:
    """Statistics of many durations, in seconds; all values are 0 before the first duration."""

    __slots__ = ("count", "last", "minimum", "maximum", "_total", "_total_of_squares")

    def __init__(self) -> None:
        self.count = 0
        self.last = self.minimum = self.maximum = self._total = self._total_of_squares = 0.0

    def add(self, seconds: float) -> None:
        self.minimum = min(seconds, self.minimum) if self.count else seconds
        self.maximum = max(seconds, self.maximum)
        self.count += 1
        self.last = seconds
        self._total += seconds
        self._total_of_squares += seconds * seconds

    def average(self) -> float:
        return self._total / self.count if self.count else 0.0

    def standard_deviation(self) -> float:
        if not self.count:
            return 0.0
        return math.sqrt(max(0.0, self._total_of_squares / self.count - self.average() ** 2))


class Observations:
    """Durations in seconds, each with its member id; the oldest are dropped if they are not taken in time."""

    def __init__(self) -> None:
        self._kept: deque[Observation] = deque(maxlen=OBSERVATIONS_MAX)

    def add(self, member_id: int, seconds: float) -> None:
        self._kept.append((member_id, seconds))

    def take(self) -> list[Observation]:
        """Return the collected durations, and start anew."""
        taken = list(self._kept)
        self._kept.clear()
        return taken
