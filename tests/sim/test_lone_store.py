"""A lone store passes in each of its shapes, replays exactly, and shows bugs that a cluster's run is too small for."""

import random

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.state.watch.watchable_store import WatchableStore
from sim.runs.lone_store import LoneStore
from sim.trace import Trace
from sim.workloads.lone_writes import Shape
from sim.world.clock import Schedule
from tests.sim.scripted import CALM

pytestmark = pytest.mark.slow

SEEDS_MAX = 100


def prepare(shape):
    for seed in range(SEEDS_MAX):
        schedule = Schedule()
        trace = Trace(schedule)
        store = LoneStore(CALM, random.Random(seed), schedule, trace)
        if store.shape is shape:
            yield store, trace


@pytest.mark.parametrize("shape", Shape)
def test_a_run_passes_and_replays_exactly(shape):
    runs = [next(prepare(shape)) for _ in range(2)]

    for store, _ in runs:
        store.run()

    assert runs[0][1].counts["batch"] > 0
    assert runs[0][1].digest() == runs[1][1].digest()


class Transport:
    """Stands between the streams and their store, and loses one kind of news."""

    def __init__(self, watches: WatchableStore, **replaced):
        self._watches = watches
        vars(self).update(replaced)

    def __getattr__(self, name):
        return getattr(self._watches, name)


def test_a_compaction_that_takes_encoding_for_a_slow_client_is_found():
    with pytest.raises(InvariantError, match=r"too early|takes a client for slow"):
        for store, _ in prepare(Shape.LONG_WAITS):
            watches = store.watches._watches
            store.watches._watches = Transport(watches, block=lambda stream, _, block=watches.block: block(stream))
            store.run()


def test_older_events_without_a_grant_are_found():
    with pytest.raises(InvariantError, match="without a grant"):
        for store, _ in prepare(Shape.LONG_WAITS):
            store.watches._watches.limit_memory(lambda stream, size, is_recent: True)
            store.run()
