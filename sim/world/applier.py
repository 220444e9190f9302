"""The applier of a simulated member: the real one, and each applied entry is reported to the shared history."""

from collections.abc import Callable
from typing import Final

from etcdkit.pb.raft_values import Entry
from etcdkit.server.consensus.interfaces import EntryApplier
from etcdkit.state.apply.applier import Result
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.request.proposal import MEMBERSHIP_KINDS, decode_entry_data
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.store import KEYS_NAMESPACE
from etcdkit.storage.backend.bucket_store import ServerBackend
from sim.checks.agreement import SharedHistory, V2Tree
from sim.checks.rules.states import StateSummary, summarize
from sim.checks.rules.withdrawals import GuardedStreams

# What an entry takes by the stopwatch: so long that a few of them fill a turn.
ENTRY_SECONDS: Final = 0.001
# The virtual time of one slice of applying, about as in production.
SLICE_SECONDS: Final = 0.004
# A slice of a slow replay: longer, so that a run needs fewer events.
SLOW_SLICE_SECONDS: Final = 0.03


class ReportingApplier:
    """Implements `server.consensus.interfaces.EntryApplier`."""

    def __init__(
        self, applier: EntryApplier, history: SharedHistory, member_id: int, backend: ServerBackend, state: StateMachine
    ) -> None:
        self._state = state
        self._applier = applier
        self._history = history
        self._member_id = member_id
        self._backend = backend
        self._stored_index = backend.consistent_index  # at the start
        self._streams = GuardedStreams(state.applier.auth, history.streams)
        self._slices = 0  # of the unfinished entry
        self.spent_seconds = 0.0
        self.slice_seconds = 0.0  # the virtual time of this turn; 0 if it has applied nothing
        self._is_early: Callable[[int], bool] = lambda index: False  # for the entry at this index
        # Entries that a single member applied before its WAL was synced: a power cut may still undo them.
        self._unsynced: list[tuple[Entry, int, Result | None, V2Tree | None, StateSummary]] = []

    def slow_down(self, entries: range, seconds: float, clock: Callable[[], float]) -> None:
        """Let these entries take `seconds` from now on, as a log of many thousands does."""
        began = clock()

        def is_early(index: int) -> bool:
            return index in entries and clock() < began + seconds * (index - entries.start + 1) / len(entries)

        self._is_early = is_early

    def apply_entry(self, entry: Entry) -> tuple[int, Result | None] | None:
        if self._is_early(entry.index):
            self.slice_seconds = SLOW_SLICE_SECONDS
            return None
        self.spent_seconds += ENTRY_SECONDS
        self.slice_seconds = SLICE_SECONDS
        self._streams.look()
        outcome = self._applier.apply_entry(entry)
        if outcome is None:
            self._slices += 1
            if self._slices.bit_count() == 1 and not self._backend.is_wal_unsynced:  # ever more rarely
                self._history.states.read_keys(self._member_id, self._state)
            return None
        self._slices = 0
        tree = read_v2_tree(self._state.v2store) if isinstance(outcome[1], V2Answer) else None
        request_id, result = outcome
        if result is not None and entry.index <= self._stored_index and tree is None:
            # A restart applies changes of the members again, while the store's revision is already newer.
            assert decode_entry_data(entry.data).kind in MEMBERSHIP_KINDS
            result = None
        self._unsynced.append((entry, request_id, result, tree, summarize(self._state)))
        if not self._backend.is_wal_unsynced:
            self.report()
        return outcome

    def end_turn(self) -> None:
        self.slice_seconds = 0.0
        self._streams.look()
        self.report()  # clients may have their results by now

    def report(self) -> None:
        """Report the applied entries: the WAL holds them durably now."""
        self._streams.report()
        unsynced, self._unsynced = self._unsynced, []
        for entry, request_id, result, tree, summary in unsynced:
            self._history.note_applied(self._member_id, entry, request_id, result, tree)
            self._history.states.check(self._member_id, max(entry.index, self._stored_index), summary)


def read_v2_tree(v2store: V2Store) -> V2Tree:
    """Return the values of the v2 keys by their names."""
    return {path.rpartition("/")[2]: v2store.find_value(path) for path in v2store.list_children(KEYS_NAMESPACE)}
