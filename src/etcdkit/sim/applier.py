"""The applier of a simulated member: the real one, and each applied entry is reported to the shared history."""

from __future__ import annotations

from typing import Final

from etcdkit.pb.raft_values import Entry
from etcdkit.server.consensus.interfaces import EntryApplier
from etcdkit.sim.agreement import SharedHistory
from etcdkit.sim.backend import VirtualBackend
from etcdkit.state.apply.applier import Result

# What an entry takes by the stopwatch: so long that a few of them fill a turn.
ENTRY_SECONDS: Final = 0.001


class ReportingApplier:
    """Implements `server.consensus.interfaces.EntryApplier`."""

    def __init__(self, applier: EntryApplier, history: SharedHistory, member_id: int, backend: VirtualBackend) -> None:
        self._applier = applier
        self._history = history
        self._member_id = member_id
        self._backend = backend
        self.spent_seconds = 0.0
        self.is_in_turn = False  # it was called in this turn
        # Entries that a single member applied before its WAL was synced: a power cut may still undo them.
        self._unsynced: list[tuple[Entry, int, Result | None]] = []

    def apply_entry(self, entry: Entry) -> tuple[int, Result | None] | None:
        self.spent_seconds += ENTRY_SECONDS
        self.is_in_turn = True
        outcome = self._applier.apply_entry(entry)
        if outcome is None:
            return None
        self._unsynced.append((entry, *outcome))
        if not self._backend.is_wal_unsynced:
            self.report()
        return outcome

    def end_turn(self) -> None:
        self.is_in_turn = False
        self.report()  # clients may have their results by now

    def report(self) -> None:
        """Report the applied entries: the WAL holds them durably now."""
        unsynced, self._unsynced = self._unsynced, []
        for entry, request_id, result in unsynced:
            self._history.note_applied(self._member_id, entry, request_id, result)
