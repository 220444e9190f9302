"""The watch service on a real store, with a loop whose turns the test runs."""

import random
from collections.abc import Callable
from pathlib import Path

from etcdkit.api.v3.watch import WatchApi
from etcdkit.api.v3.watch_call import WatchCall
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.pb import rpc_pb2
from etcdkit.state.mvcc.store import Store
from etcdkit.state.watch.watchable_store import WatchableStore
from etcdkit.storage.backend.backend import Backend
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.grpc import Call
from tests.support.transport.by_hand import MIB, fill
from tests.unit.api.v3.fake_call import FakeCall

Response = rpc_pb2.WatchResponse


class Turns:
    """An event loop that runs when told to."""

    def __init__(self) -> None:
        self.callbacks: list[Callable[[], None]] = []
        self.later: list[Callable[[], None]] = []

    def call_soon(self, callback: Callable[[], None], /) -> None:
        self.callbacks.append(callback)

    def call_later(self, seconds: float, callback: Callable[[], None], /) -> None:
        self.later.append(callback)

    def wait(self) -> None:
        """Let the time pass until deferred callbacks are due."""
        due, self.later = self.later, []
        for callback in due:
            callback()
        self.run()

    def run(self) -> None:
        for _ in range(10_000):
            if not self.callbacks:
                return
            self.callbacks.pop(0)()
        raise AssertionError("never comes to rest")


def create(**options: object) -> bytes:
    request = rpc_pb2.WatchCreateRequest(**options)  # type: ignore[arg-type]
    return rpc_pb2.WatchRequest(create_request=request).SerializeToString()


def cancel(watch_id: int) -> bytes:
    request = rpc_pb2.WatchCancelRequest(watch_id=watch_id)
    return rpc_pb2.WatchRequest(cancel_request=request).SerializeToString()


def hear(call: FakeCall) -> list[Response]:
    return [Response.FromString(message) for message in call.take()]


def fill_all(budget):
    """Without a reserve, the fast lane is closed, too."""
    budget.reserve.limit_bytes = 0
    return fill(budget, "streams")


class NoSecrets:
    """Keys that begin with `secret` may not be watched, and no open range may."""

    def check_watch(self, call: Call, key: bytes, range_end: bytes) -> str | None:
        if key.startswith(b"secret") or range_end == b"\0":
            return "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        return None

    def guard(self, call, list_ranges, end):
        return 0

    def release(self, guard_id):
        pass


class Server:
    """Store, watchable store and API of one member."""

    def __init__(self, directory: Path, **store_options) -> None:
        self.backend = Backend.open(directory)
        self.store = Store(self.backend, **store_options)
        self.store.restore()
        self.turns = Turns()
        self.budget = Budget(MemoryPlan(16 * MIB), self.turns.call_soon)
        self.watches = WatchableStore(
            self.store,
            cluster_id=1,
            member_id=2,
            fragment_bytes_max=2 << 20,
            progress_interval_seconds=10.0,
            random=random.Random(1),
            get_term=lambda: 3,
            stopwatch=lambda: 0.0,
            backlog_bytes_max=self.budget.backlog_bytes_max,
        )
        self.leader = True
        self.api = WatchApi(
            self.watches,
            self.budget,
            loop=self.turns,
            has_leader=lambda: self.leader,
            permission=NoSecrets(),
        )
        self._index = 0

    def put(self, key: bytes, value: bytes = b"") -> None:
        self.store.put(key, value)
        self._index += 1
        self.backend.end_entry(self._index, 1)
        self.watches.notify(self.store.take_changes())
        self.api.flush()

    def tick(self, now: float) -> None:
        self.watches.tick(now)
        self.api.flush()

    def open(self, call: FakeCall) -> WatchCall:
        return self.api.open(call)
