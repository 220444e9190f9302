"""One process, as the rules see it."""

from dataclasses import dataclass

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ENTRY_NORMAL
from etcdkit.raft.raft import Raft
from etcdkit.server.consensus.loop import NEW, RUNNING
from etcdkit.server.server import Server
from sim.checks.durable_log import DurableLog
from sim.faults.cues import Cue
from sim.world.context import Context
from sim.world.disk import Disk


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedMember:
    context: Context
    server: Server
    raft: Raft
    disk: Disk
    durable: DurableLog
    clock_rate: float

    def fail(self, text: str) -> None:
        """End the run. An exception would not do: the server turns those of a request into a response."""
        self.context.schedule.fail(InvariantError(f"{self.raft.id} in term {self.raft.term} {text}"))

    def give(self, cue: Cue) -> None:
        self.context.cues.give(self.raft.id, cue)

    @property
    def voters(self) -> frozenset[int]:
        return frozenset(self.raft.tracker.membership.incoming)

    @property
    def is_running(self) -> bool:
        """Whether its raft loop still handles messages."""
        return self.server.raft_loop.state in (NEW, RUNNING)

    @property
    def is_writing(self) -> bool:
        """Whether a write of raft waits for the disk."""
        writes = self.server.raft_loop.writes
        return writes.is_writing or not writes.is_empty

    @property
    def is_replaced(self) -> bool:
        """Whether a later term than its own has had a leader."""
        return self.context.history.newest_leader_term > self.raft.term

    def list_changes(self, after: int) -> list[int]:
        """Return the indexes of the membership changes in its log after an index."""
        log = self.raft.log
        entries = log.slice(max(after + 1, log.first_index()), log.last_index + 1)
        return [entry.index for entry in entries if entry.type != ENTRY_NORMAL]

    def check_one_change(self) -> None:
        """Check what keeps its voters within one change of those of its log, once it has applied what is committed."""
        log, history = self.raft.log, self.context.history
        committed, changes = log.committed, self.list_changes(log.committed)
        is_voter = self.raft.id in history.configurations.get(committed).voters
        if is_voter and committed >= log.first_index() and history.is_founding(committed + 1):
            self.fail(f"has committed only {committed} of the founding entries")
        if len(changes) > 1 and log.term(changes[-1]) > 1:  # without the founding entries it is no voter
            self.fail(f"has membership changes at {changes}, and has committed only {committed}")
