"""How a start opens a data directory: a result of `decide`, and the input of `act`."""

from dataclasses import dataclass
from enum import StrEnum

from etcdkit.pb.raft_values import Snapshot
from etcdkit.server.datadir.facts import DatabaseFacts, Facts
from etcdkit.storage.wal.stored_entries import StoredEntries


class Action(StrEnum):
    OPEN = "open"
    IMPORT = "import"  # `snap/db`, which is a bbolt file
    INSTALL = "install"  # another file, in place of `snap/db`
    CREATE = "create"


@dataclass(frozen=True, slots=True)
class Plan:
    facts: Facts
    action: Action
    source: DatabaseFacts
    snapshot: Snapshot  # raft starts from it; empty if there is none

    @property
    def applied_index(self) -> int:
        """A database that upstream has sent can have a lower index than its snapshot."""
        return max(self.source.index, self.snapshot.index)

    @property
    def keeps_store(self) -> bool:
        return self.action == Action.OPEN

    @property
    def is_rebuild(self) -> bool:
        """Whether the store is made again from the member's own history."""
        return self.facts.log.is_intact and (self.action == Action.CREATE or self.source is self.facts.imported)

    def entries_after(self, index: int) -> StoredEntries:
        log = self.facts.log
        assert index >= log.start.index
        return log.entries[index - log.start.index :]

    @property
    def has_unlogged_data(self) -> bool:
        """Whether the log looks complete, but lacks data: only the `db` of a restore was put in place."""
        log = self.facts.log
        if not log.is_intact:
            return self.source.is_intact and self.source.index > 0
        is_first_start = self.action != Action.OPEN or not log.store_id or not self.source.store_id
        if not is_first_start:
            return False
        # An entry adds at most one revision. This shows a restore even if upstream has written to it since.
        if not log.restore_index and self.source.revision > self.applied_index + 1:
            return True
        return self.snapshot.is_empty() and log.lacks_last_write(self.source)
