"""Durations of apply by kind and outcome, and what counts as slow."""

from collections import Counter

from etcdkit.base.errors import Compacted, LeaseNotFound
from etcdkit.base.log import silent_logger
from etcdkit.pb import raft_internal_pb2
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.raft_values import Entry
from etcdkit.server.metrics.source import Histograms
from etcdkit.server.requests.apply_times import OPERATIONS, ApplyTimes
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import InternalEncoder
from tests.unit.log_lines import Lines, logger_with
from tests.unit.server.requests.last_applied import Last


def test_each_kind_and_outcome_has_a_child_of_its_own() -> None:
    shown: Histograms = {}
    times = ApplyTimes(shown, Last(), slow_seconds=1, log=silent_logger())
    times.note(True, 0.5)
    times.add(kinds.PUT, "GET", True, 0.25)
    times.add(kinds.PUT, "", False, 0.25)
    times.add(kinds.V2, "PUT", True, 0.25)
    times.add(kinds.V2, "QGET", True, 0.25)
    times.add(0, "", True, 0.25)

    assert {labels: (histogram.count, histogram.sum) for labels, histogram in shown.items()} == {
        ("v3", "Put", "true"): (2, 0.75),
        ("v3", "Put", "false"): (1, 0.25),
        ("v2", "PUT", "true"): (1, 0.25),
        ("v2", "QGET", "true"): (1, 0.25),
    }


def put_entry() -> Entry:
    request = pb.PutRequest(key=b"k", value=b"secret")
    return Entry(1, 1, 0, InternalEncoder().encode(kinds.PUT, 1 << 60, request.SerializeToString()))


def test_what_is_slow_is_counted_and_told() -> None:
    lines = Lines()
    times = ApplyTimes({}, Last(), slow_seconds=0.1, log=logger_with(lines))
    assert not times.note(True, 0.1)
    assert times.note(True, 0.25)
    times.tell(put_entry(), Answer(300, b"1234"), 0.25)

    assert times.slow_total == 1
    assert lines.lines == [
        {
            "level": "warn",
            "msg": "apply request took too long",
            "took": "250ms",
            "expected-duration": "100ms",
            "prefix": "",
            "request": 'header:<ID:1152921504606846976 > put:<key:"k" value_size:6 >',
            "response": "size:9",
        }
    ]


def test_what_failed_is_told_and_not_counted_as_slow() -> None:
    lines = Lines()
    times = ApplyTimes({}, Last(), slow_seconds=0.1, log=logger_with(lines))
    assert times.note(False, 0.01)
    times.tell(put_entry(), LeaseNotFound(), 0.01)
    times.tell(put_entry(), Compacted(), 0.01)  # whoever compacts twice has done nothing wrong
    times.tell(put_entry(), LeaseNotFound(), 0.2)

    assert times.slow_total == 1
    assert [(line["msg"], line["error"]) for line in lines.lines] == [
        ("failed to apply request", "etcdserver: requested lease not found"),
        ("apply request took too long", "etcdserver: requested lease not found"),
        ("failed to apply request", "etcdserver: requested lease not found"),
    ]


def test_a_flood_is_counted_and_only_its_beginning_is_told_each_second() -> None:
    lines, now = Lines(), 5.0
    times = ApplyTimes({}, Last(), slow_seconds=0.1, log=logger_with(lines), clock=lambda: now)
    for _ in range(250):
        times.tell(put_entry(), LeaseNotFound(), 0.2)
    assert Counter(line["msg"] for line in lines.lines) == {
        "apply request took too long": 100,
        "failed to apply request": 100,
    }

    now = 6.0
    times.tell(put_entry(), LeaseNotFound(), 0.2)
    assert (len(lines.lines), times.slow_total) == (202, 251)


def test_an_entry_without_a_request_is_not_told() -> None:
    class Nothing:
        applied_kind = 0
        applied_method = ""

    lines = Lines()
    ApplyTimes({}, Nothing(), slow_seconds=0.1, log=logger_with(lines)).tell(Entry(1, 1, 0, b""), None, 9)
    assert lines.lines == []


def test_every_kind_of_request_has_a_name() -> None:
    numbers = {field.number for field in raft_internal_pb2.InternalRaftRequest.DESCRIPTOR.fields}
    unnamed = numbers - set(OPERATIONS)

    header, request_id, downgrade_test = 100, 1, 9900
    assert unnamed == {header, request_id, kinds.V2, downgrade_test}
