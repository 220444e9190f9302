"""A watcher's record is measured against the model: each promise has a test that breaks it."""

import random
from dataclasses import replace

import pytest

from etcdkit.pb import kv_pb2, rpc_pb2
from sim.checks.model import Model
from sim.checks.watch_record import Event, Told, WatchRecord
from sim.trace import Trace
from sim.workloads.requests import Compact, Delete, Put, Txn
from sim.workloads.watch_client import WatchClient
from sim.world.clock import Schedule
from tests.unit.sim.worlds import CALM


class Host:
    """A member that notes from which revisions it is asked to watch."""

    compact_revision = 0

    def __init__(self) -> None:
        self.asked: list[int] = []

    @property
    def watches(self) -> Host:
        return self

    def create(self, stream: int, request: rpc_pb2.WatchCreateRequest) -> None:
        self.asked.append(request.start_revision)


def make_watcher(host: Host | None = None, seed: int = 1) -> tuple[Schedule, WatchClient]:
    schedule = Schedule()

    def connect(watcher: WatchClient, rng: random.Random) -> Host | None:
        watcher.stream += 2
        return host

    settings = replace(CALM, keys=1)
    return schedule, WatchClient(0, schedule, Trace(schedule), random.Random(seed), settings, connect=connect)


def make_model() -> Model:
    model = Model()
    model.apply(Put(b"k0", b"a"))
    model.apply(Put(b"x", b"b"))
    model.apply(Txn((), (Put(b"k0", b"c"), Put(b"y", b"d")), ()))
    model.apply(Delete(b"k0"))
    model.apply(Compact(3))
    return model


EVENTS = [
    Event(False, (b"k0", b"a", 2, 2, 1)),
    Event(False, (b"x", b"b", 3, 3, 1)),
    Event(False, (b"k0", b"c", 2, 4, 2)),
    Event(False, (b"y", b"d", 4, 4, 1)),
    Event(True, (b"k0", b"", 0, 5, 0)),
]


def check(*told: Told, has_previous: bool = False) -> str:
    record = WatchRecord(key=b"\0", end=b"\0", start=2, has_previous=has_previous, told=list(told))
    return record.find_fault(make_model())


def test_a_previous_value_may_be_missing_only_after_a_compaction() -> None:
    first = Told(3, EVENTS[:2])
    with_previous = EVENTS[2]._replace(previous=EVENTS[0].item)

    assert not check(first, Told(4, [with_previous, EVENTS[3]]), has_previous=True)
    assert not check(first, Told(4, EVENTS[2:4], member_compacted=4), has_previous=True)
    assert check(first, Told(4, EVENTS[2:4], member_compacted=3), has_previous=True)


def test_what_is_true_passes() -> None:
    assert check(Told(5, EVENTS)) == ""
    assert check(Told(3, EVENTS[:2]), Told(3, []), Told(5, EVENTS[2:])) == ""
    assert check(Told(0, [], compacted=3), Told(5, EVENTS[1:])) == ""


@pytest.mark.parametrize(
    "told",
    [
        [Told(5, EVENTS[1:])],
        [Told(3, EVENTS[:2]), Told(5, EVENTS[1:])],
        [Told(5, EVENTS[:3]), Told(5, EVENTS[3:])],
        [Told(5, [EVENTS[1], EVENTS[0], *EVENTS[2:]])],
        [Told(4, []), Told(5, EVENTS[4:])],
        [Told(5, [Event(False, (b"k0", b"z", 2, 2, 1)), *EVENTS[1:]])],
        [Told(5, [], compacted=4), Told(5, EVENTS[2:])],
        [Told(9, [])],
        [Told(3, EVENTS[:2]), Told(0, [], compacted=3)],
        [Told(5, EVENTS[:2])],
    ],
    ids=[
        "missing",
        "twice",
        "torn",
        "order",
        "progress too far",
        "value",
        "compaction",
        "future",
        "needless cancel",
        "header",
    ],
)
def test_what_is_false_is_found(told: list[Told]) -> None:
    assert check(*told)


def test_it_goes_on_where_it_stood() -> None:
    host = Host()
    schedule, watcher = make_watcher(host)
    watcher.records, watcher.is_steady = [WatchRecord(key=b"k0")], True
    watcher.start_watching()
    watcher.take(watcher.stream, rpc_pb2.WatchResponse(created=True, header=rpc_pb2.ResponseHeader(revision=3)))
    response = rpc_pb2.WatchResponse(header=rpc_pb2.ResponseHeader(revision=9))
    response.events.add(kv=kv_pb2.KeyValue(key=b"k0", value=b"v", mod_revision=7))
    watcher.take(watcher.stream, response)
    watcher.take(watcher.stream - 2, response)
    watcher.lose(watcher.stream)
    schedule.run_until(1.0)

    assert host.asked == [0, 10] and watcher.knows(9) and not watcher.knows(10)
    assert [told.events for told in watcher.records[0].told] == [[Event(False, (b"k0", b"v", 0, 7, 0))]]
