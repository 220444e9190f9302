"""Applied entries are reported to the shared history once a power cut cannot undo them."""

from etcdkit.pb.raft_values import Entry
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from sim.checks.agreement import SharedHistory
from sim.world.applier import ReportingApplier
from sim.world.backend import Database, VirtualBackend
from sim.world.clock import as_any
from tests.unit.sim.worlds import make_cluster


class StepApplier:
    """Applies each entry in two steps, as the real one does with long transactions."""

    def __init__(self) -> None:
        self.steps = 0

    def apply_entry(self, entry: Entry) -> tuple[int, Result | None] | None:
        self.steps += 1
        return None if self.steps % 2 else (70 + entry.index, Answer(entry.index, b""))


def make_applier() -> tuple[ReportingApplier, SharedHistory, VirtualBackend]:
    history = SharedHistory()
    history.authors = {71: 42}
    backend = VirtualBackend(Database(), interval_seconds=1.0, commit_seconds=0.0)
    state = make_cluster().processes[1].server.state
    return ReportingApplier(as_any(StepApplier()), history, 1, backend, state), history, backend


def test_an_entry_is_reported_when_its_last_step_is_done() -> None:
    applier, history, _ = make_applier()
    entry = Entry(1, 1, 0, b"x")
    assert applier.apply_entry(entry) is None and history.last_index == 0
    outcome = applier.apply_entry(entry)
    assert outcome is not None and outcome[0] == 71 and history.order == [42]


def test_an_entry_that_is_applied_before_its_wal_is_synced_is_reported_after_the_sync() -> None:
    applier, history, backend = make_applier()
    backend.is_wal_unsynced = True
    for _ in range(2):
        applier.apply_entry(Entry(1, 1, 0, b"x"))
    assert history.last_index == 0

    applier.report()
    assert history.last_index == 1
