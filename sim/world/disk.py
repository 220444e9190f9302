"""A member's disk: it survives restarts, but a power cut can lose what was not synced.

    segments     WAL segments with real bytes, read by the real reader (storage.wal.reader)
    snapshots    `.snap` files: whole or absent, since they are written atomically
    received     `.snap.db` files
    database     the store, see sim.backend

If only the process is killed, everything that it wrote stays.
"""

import random
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from etcdkit.pb.raft_values import Entry, HardState, Snapshot
from etcdkit.server.space.record import RecordKeeper
from etcdkit.state.members import Member
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.encoder import Encoder
from etcdkit.storage.wal.names import SegmentName, select_segments
from etcdkit.storage.wal.reader import Log, SegmentBytes, committed_snapshots, replay_segments
from sim.checks.durable_log import DurableLog
from sim.world.backend import Database, Tables
from sim.world.segment_file import SegmentFile

CLUSTER_ID: Final = 0xC1
METADATA_BYTES: Final = b"simulated"
# Production has 64 MB, which no run would fill.
SEGMENT_BYTES: Final = 4_096


@dataclass(slots=True)
class Disk:
    """The disk of one member."""

    segments: list[SegmentFile] = field(default_factory=list)
    snapshots: dict[int, Snapshot] = field(default_factory=dict)  # by index
    received: dict[int, Tables] = field(default_factory=dict)  # by index
    database: Database = field(default_factory=Database)
    remotes: tuple[Member, ...] = ()  # members of the cluster that this one joins
    cluster_id: int = CLUSTER_ID
    durable: DurableLog | None = None  # what the last process has synced, for the rules
    space_record: RecordKeeper = field(default_factory=RecordKeeper)
    is_rolled_back: bool = False  # so its member may find that it has lost entries
    torn_tails: int = 0  # that were cut off

    def adopt(self, database: Database) -> None:
        """A received snapshot replaced the database."""
        self.database = database

    def lose_power(self, rng: random.Random) -> int:
        """Lose a part of what is not synced; return how many sectors were lost."""
        if rng.random() < (0.55 if self.segments[-1].is_tearable else 0.8):
            return self.segments[-1].cut_between_records(rng)
        return sum([segment.lose_power(rng) for segment in self.segments])

    def sync(self) -> None:
        self.segments[-1].sync()

    def list_recorded(self) -> list[WalSnapshot]:
        return committed_snapshots(self._load(self.segments), len(self.segments))

    def find_start(self) -> Snapshot:
        """Return the newest snapshot that has a file and a committed record in the WAL, or an empty one."""
        notes = self.list_recorded()
        found = [self.snapshots[note.index] for note in notes if note.index in self.snapshots]
        return max(found, key=lambda snapshot: snapshot.index, default=Snapshot())

    def open_log(self, start: Snapshot) -> Log:
        """Read the WAL after `start` and repair its end, as Wal.open does. Raise StorageError."""
        names = select_segments("log", [segment.name for segment in self.segments], start.index)
        segments = self.segments[-len(names) :]
        log = replay_segments(WalSnapshot(start.index, start.term), self._load(segments), len(segments))
        if log.is_torn:
            self.torn_tails += 1
            segments[-1].truncate(log.end)
        return log

    def _load(self, segments: list[SegmentFile]) -> Iterator[SegmentBytes]:
        for segment in segments:
            yield SegmentBytes(segment.name.file_name(), segment.name.sequence, bytes(segment.data))


def fresh_disk(entries: list[Entry], hard_state: HardState, restored: WalSnapshot | None = None) -> Disk:
    """Return the disk of a new member. `entries`: the committed first ones of a new cluster, as at a real start."""
    encoder = Encoder(METADATA_BYTES, segment_bytes=SEGMENT_BYTES)
    head = encoder.encode_segment_head()
    data = head + encoder.encode_snapshot(WalSnapshot()).data + encoder.encode(entries, hard_state).data
    if restored:
        data += encoder.encode_snapshot(restored).data
    segment = SegmentFile(SegmentName(0, 0), SEGMENT_BYTES)
    segment.write(0, data)
    segment.sync()
    return Disk([segment])
