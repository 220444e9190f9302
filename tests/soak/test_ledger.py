"""The soak's judges find each kind of fault."""

import time

import pytest

from etcdkit.pb.kv_pb2 import Event, KeyValue
from tests.soak.ledger import NUMBERED, Ledger
from tests.soak.usage import SLACK, find_growth


def event(revision, value=b"", kind=Event.PUT):
    return Event(type=kind, kv=KeyValue(key=NUMBERED, value=value, mod_revision=revision))


@pytest.fixture
def ledger():
    ledger = Ledger(2)
    value = ledger.new_value(b"")
    ledger.acknowledge(value, 2)
    ledger.report(0, [event(2, value)])
    ledger.check()
    return ledger


@pytest.mark.parametrize(
    ("member", "revision", "value", "fault"),
    [(0, 4, b"2", "from revision 2 to 4"), (0, 3, b"1", "applied twice"), (1, 2, b"2", "other events")],
)
def test_a_wrong_history(ledger, member, revision, value, fault):
    with pytest.raises(AssertionError, match=fault):
        ledger.report(member, [event(revision, value)])


def test_a_lost_write(ledger):
    ledger.acknowledge(ledger.new_value(b""), 2)
    with pytest.raises(AssertionError, match="is lost"):
        ledger.check()


def test_a_lease_that_ends_early(ledger):
    ledger.promise(NUMBERED, time.monotonic() + 3600)
    ledger.report(0, [event(3, kind=Event.DELETE)])
    with pytest.raises(AssertionError, match="early"):
        ledger.check()


def test_a_leak():
    level = dict.fromkeys(SLACK, 100)
    assert find_growth([level], level | {"open files": 200, "memory MB": 110}) == ["open files"]
