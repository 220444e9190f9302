"""A store and its watches without a cluster: cheap enough for thousands of keys, large values, or minutes of waiting.

It writes, reads, compacts and is restored, while watchers follow it. The model, the watchers and their rules are those
of a cluster.
"""

import random
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from etcdkit.base.behavior import BEHAVIORS
from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc import restore
from etcdkit.state.mvcc.answer import SLICE_KVS, Answer, Steps
from etcdkit.state.mvcc.store import Store
from etcdkit.state.watch.watchable_store import WatchableStore
from etcdkit.storage.schema.buckets import KEY
from sim.checks.model import Model
from sim.checks.rules.watches import WatchedMember
from sim.settings import Settings
from sim.trace import Trace
from sim.workloads.bad_txns import check_bad_txn
from sim.workloads.key_workload import KeyWorkload
from sim.workloads.lone_reads import LoneReads
from sim.workloads.lone_writes import Shape, Write, choose_batch, choose_span
from sim.workloads.requests import OK, ClientOperation, Compact, Delete, Put, Range, read_answer, to_proposal
from sim.workloads.watch_client import WatchClient
from sim.world.applier import SLICE_SECONDS
from sim.world.clock import ProcessLoop, Schedule, as_any
from sim.world.lone_backend import ColdBackend
from sim.world.watches import REFUSAL_SECONDS_MAX, WatchStreams

# One of so many seeds has such a run, after that of its cluster.
LONE_STORE_EVERY: Final = 8
# The cheap shape, and the one with most rare states, come more often.
SHAPES: Final = (*Shape, Shape.LONG_WAITS, Shape.LONG_WAITS, Shape.LARGE_VALUES)
BATCHES: Final = 20
# Ranges end up to three keys later, and the name of that key must have one digit.
KEYS: Final = 7
# The following times are multiplied by the slowness of a run.
BATCH_SECONDS: Final = 0.3
STALL_SECONDS_MAX: Final = 4.0
HEALING_SECONDS: Final = 60.0
PROGRESS_SECONDS: Final = 1.0
LONG_SLOWNESS: Final = 40.0
# The gap between ticks, and the longest wait for memory, in a run with long waits.
LONG_TICK_SECONDS: Final = 0.5
LONG_REFUSAL_SECONDS: Final = 100.0
TICK_SECONDS: Final = 0.1
WATCH_SECONDS: Final = 0.001
# In a tick.
COMPACTION_STEPS: Final = 3


def has_lone_store(seed: int) -> bool:
    return seed % LONE_STORE_EVERY == 0


class LoneStore:
    """See the top of the file. `usual`: the settings of the seed's cluster."""

    def __init__(self, usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
        self._rng, self._schedule, self._trace = rng, schedule, trace
        self.shape = rng.choice(SHAPES)
        self._settings = replace(
            usual, keys=KEYS, value_bytes=0, large_value_share=0.0, bulk_share=0.0, option_share=0.8
        )
        self._loop = ProcessLoop(schedule, rate=1.0, on_killed=lambda: None)
        self._is_slow = self.shape is Shape.LONG_WAITS
        self._slowness = LONG_SLOWNESS if self._is_slow else 1.0
        self._slices = (64, 300, SLICE_KVS) if self.shape is Shape.MANY_KEYS else (1, 3, SLICE_KVS, SLICE_KVS)
        self._backend = ColdBackend(rng, rng.choice((0.0, 0.0, 0.2)))
        self._store = Store(
            self._backend,
            are_compactions_hashed=rng.random() < 0.5,
            slice_kvs=rng.choice(self._slices),
            behavior=rng.choice(list(BEHAVIORS.values())),
        )
        self._store.restore()
        self._model = Model()
        self._operations: list[ClientOperation] = []
        self._workload = KeyWorkload(rng, self._settings, self._operations, [])
        self._reads = LoneReads(self._store, self._backend, self._model, rng)
        self._tasks = 0
        self._is_applying = self._is_quota_near = False
        self._is_chaos = True
        self._watchers: list[WatchClient] = []
        self._clients: list[WatchClient] = []  # by stream
        self._open_watches()

    def _open_watches(self) -> None:
        rng, progress_seconds = self._rng, PROGRESS_SECONDS * self._slowness
        fragment_bytes, backlog_bytes = rng.choice((2000, 2 << 20)), rng.choice((100, 1 << 20, 16 << 20))
        read_seconds = rng.choice((0.0, 0.05, 0.5))  # of the disk
        self._watchable = WatchableStore(
            self._store,
            cluster_id=1,
            member_id=2,
            fragment_bytes_max=fragment_bytes,
            progress_interval_seconds=progress_seconds,
            random=as_any(rng),
            get_term=lambda: 3,
            stopwatch=lambda: self._store.disk_reads * read_seconds,
            backlog_bytes_max=backlog_bytes,
        )
        member = WatchedMember(
            watches=self._watchable,
            store=self._store,
            get_header=lambda: (1, 2, 3),
            fragment_bytes=fragment_bytes,
            backlog_bytes=backlog_bytes,
            progress_seconds=progress_seconds,
            fail=lambda text: self._schedule.fail(InvariantError(f"a lone store {text}")),
            give=lambda state: self._trace.add(0, "rare", state),
        )
        self.watches = WatchStreams(
            member,
            self._loop,
            rng,
            lambda stream, response: self._schedule.call_later(
                WATCH_SECONDS, self._clients[stream].take, stream, response
            ),
            guard=lambda callback: callback(),
            is_chaos=lambda: self._is_chaos,
            refusal_seconds=LONG_REFUSAL_SECONDS if self._is_slow else rng.choice((0.0, REFUSAL_SECONDS_MAX)),
        )

    def run(self) -> None:
        """Raise the fault."""
        model = self._model
        self._trace.add(0, "lone store", self.shape)
        self._add_watchers()
        self._tick()
        self._start(self._write_all())
        self._wait("does not end its requests", lambda: not self._tasks)
        self._is_chaos = False
        for watcher in self._watchers:
            watcher.is_steady = True
        self._wait("does not tell its watchers", lambda: all(each.knows(model.revision) for each in self._watchers))
        self._wait("does not come to rest", lambda: not (self._watchable.has_work or self._store.is_compacting))
        self._watchable.check_invariants()
        self._store._keyspace.index.check_invariants()
        if faults := [fault for watcher in self._watchers for fault in watcher.check(model)]:
            raise InvariantError(faults[0][:2000])

    def _wait(self, what: str, is_done: Callable[[], bool]) -> None:
        if not self._schedule.run_until(self._schedule.now + HEALING_SECONDS * self._slowness, is_done):
            raise InvariantError(f"a lone store {what}")

    def _start(self, steps: Iterator[float | None]) -> None:
        """Run each step in a turn of its own. It may yield the seconds until the next one."""

        def step() -> None:
            seconds = next(steps, -1.0) or SLICE_SECONDS * self._rng.random()
            self._end_turn()
            if seconds < 0:
                self._tasks -= 1
            else:
                self._schedule.call_later(seconds, step)

        self._tasks += 1
        self._schedule.call_later(0.0, step)

    # -- watches

    def _add_watchers(self) -> None:
        rng, has_many_events = self._rng, self.shape in (Shape.MANY_KEYS, Shape.MANY_REVISIONS)
        for number in range(1 if has_many_events else 3):
            watcher = WatchClient(
                number,
                self._schedule,
                self._trace,
                random.Random(rng.random()),
                self._settings,
                connect=self._connect,
                slowness=self._slowness,
                more_watches=0 if has_many_events else rng.choice((0, 2, 10)),
            )
            self._watchers.append(watcher)
            began_seconds = rng.choice((0.0, rng.random())) * BATCHES * BATCH_SECONDS * self._slowness
            self._schedule.call_later(began_seconds, watcher.start_watching)

    def _connect(self, watcher: WatchClient, rng: random.Random) -> LoneStore:
        watcher.stream = len(self._clients)
        self._clients.append(watcher)
        return self

    def _end_turn(self) -> None:
        if changes := self._store.take_changes():
            self._watchable.notify(changes)
            self.watches.write()
        if self._store.is_compacting:
            self._watchable.on_compaction()

    def _tick(self) -> None:
        now = self._schedule.now
        self._watchable.tick(now, self._is_quota_near)
        self.watches.on_tick(now, self._is_quota_near)
        if self._store.is_compacting and not self._is_applying:
            for _ in range(COMPACTION_STEPS):
                self._store.compact_step(self._rng.choice((3, 1000)))
        self._schedule.call_later(LONG_TICK_SECONDS if self._is_slow else TICK_SECONDS, self._tick)

    # -- requests

    def _write_all(self) -> Iterator[float | None]:
        rng = self._rng
        for number in range(BATCHES):
            self._is_applying, self._is_quota_near = True, rng.random() < 0.1
            writes = choose_batch(self.shape, number, rng, self._workload, KEYS)
            for watcher in self._watchers:
                if rng.random() < (0.5 if len(writes) >= KEYS else 0.03):
                    self.watches.block(watcher.stream, rng.random() * STALL_SECONDS_MAX * self._slowness)
            steps = self._apply_batch(writes)
            if rng.random() < 0.06:  # a snapshot has these changes
                list(steps)
                self._restore()
            yield from steps
            self._is_applying = False
            check_bad_txn(rng)
            for _ in range(2):
                self._begin_read()
            if rng.random() < 0.2:
                revision = rng.choice((0, -1, self._model.compacted, self._workload.choose_revision()))
                self._start(self._delay(self._reads.hash(revision)))
            yield rng.choice((0.001, 2 * BATCH_SECONDS * rng.random())) * self._slowness + SLICE_SECONDS

    def _apply_batch(self, writes: list[Write]) -> Iterator[None]:
        for request in writes:
            answer = yield from self._apply_in_slices(request)
            found, expected = read_answer(request, answer), self._model.apply(request)
            if found != expected or self._store.current_revision != self._model.revision:
                raise InvariantError(f"a lone store answers {found} instead of {expected} to {request}"[:2000])
            self._operations.append(ClientOperation(0, 0, request, 0).finish(1, OK, self._model.revision, found))
            self._workload.learn(self._operations[-1])
        revision = min(self._workload.choose_revision(), self._model.revision)
        if self._rng.random() < 0.25 and revision > self._model.compacted:
            self._reads.before_compaction(revision)
            self._model.apply(Compact(revision))
            self._store.compact(revision)
        self._trace.add(0, "batch", f"{len(writes)} to r{self._model.revision} c{self._model.compacted}")

    def _apply_in_slices(self, request: Write) -> Steps[Answer | EtcdError]:
        """Check that no slice changes many more keys than it should."""
        steps, store = self._apply(request), self._store
        try:
            while True:
                keys = store.keys_total
                try:
                    next(steps)
                finally:
                    if abs(store.keys_total - keys) > 2 * store.slice_kvs + 1:
                        raise InvariantError(f"a slice of a write goes from {keys} keys to {store.keys_total}")
                yield
        except StopIteration as done:
            answer: Answer = done.value
            return answer
        except EtcdError as error:
            return error

    def _apply(self, request: Write) -> Steps[Answer]:
        store, message = self._store, to_proposal(request)[1]
        if isinstance(request, Put):
            return store.apply_put(message)
        if isinstance(request, Delete):
            return (yield from store.delete_range_steps(message)) if request.end else store.apply_delete_range(message)
        return store.apply_small_txn(message) or (yield from store.txn_steps(message))

    def _restore(self) -> None:
        self._trace.add(0, "restore")
        restored = restore.read(self._backend.get, self._backend.open_view().iterate(KEY))
        self._store.restore(restored)
        self._watchable.restore()
        self.watches.write()
        list(restored.index.free_steps())  # at once: the number of steps depends on the hashes of this process

    def _begin_read(self) -> None:
        request = self._workload.choose_read()
        if isinstance(request, Range):
            if self.shape is Shape.MANY_KEYS:
                key, end = choose_span(self._rng)
                request = replace(request, key=key, end=end)
            self._reads.check_estimates(request)
        self._start(self._delay(self._reads.read(request, self._rng.choice(self._slices))))

    def _delay(self, steps: Iterator[None]) -> Iterator[float | None]:
        """Let writes and compactions pass one of the first slices."""
        delayed = self._rng.randrange(4)
        for number, _ in enumerate(steps):
            yield self._rng.random() * STALL_SECONDS_MAX * self._slowness if number == delayed else None
