"""Forms that a plain server does not make us print: alarms, oneofs, nested transactions, wrapped tables."""

import io
import json
import random
from base64 import b64encode

import pytest
from google.protobuf.message import Message

from etcdkit.base.behavior import V3_6, V3_7
from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.cli.common.printer.base import EndpointStatus
from etcdkit.cli.common.printer.choice import make_printer
from etcdkit.cli.common.printer.json import json_message
from etcdkit.cli.common.printer.table import table_lines, wrap
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc


def printed(name: str, response: rpc.AlarmResponse) -> bytes:
    out = io.BytesIO()
    make_printer(name, out, hex_wanted=False).alarms(response)
    return out.getvalue()


def test_the_fields_of_a_status_have_the_term_once():
    status = rpc.StatusResponse(header=rpc.ResponseHeader(raft_term=4), raftTerm=4)
    out = io.BytesIO()

    make_printer("fields", out, hex_wanted=False).endpoint_status([EndpointStatus("a:1", status)])

    assert out.getvalue().count(b'"RaftTerm" : 4\n') == 1


def test_alarms_in_every_format() -> None:
    response = rpc.AlarmResponse(
        alarms=[rpc.AlarmMember(memberID=7, alarm=rpc.NOSPACE), rpc.AlarmMember(alarm=rpc.CORRUPT)]
    )
    assert printed("simple", response) == b"memberID:7 alarm:NOSPACE \nalarm:CORRUPT \n"
    assert printed("json", response) == b'{"alarms":[{"memberID":7,"alarm":1},{"alarm":2}]}\n'
    assert b'"MemberID" : 7\n"AlarmType" : NOSPACE\n\n' in printed("fields", response)
    with pytest.raises(Exit) as caught:
        printed("table", response)
    assert (caught.value.code, caught.value.text) == (BAD_FEATURE, "table not supported as output format")


def test_downgrades_in_every_format() -> None:
    response = rpc.DowngradeResponse(header=rpc.ResponseHeader(cluster_id=1), version="3.5.0")

    def printed_as(name: str) -> bytes:
        out = io.BytesIO()
        make_printer(name, out, hex_wanted=False).downgrade("enable", response)
        return out.getvalue()

    assert printed_as("simple") == b"Downgrade enable success, cluster version 3.5.0\n"
    assert printed_as("json") == b'{"header":{"cluster_id":1},"version":"3.5.0"}\n'
    assert printed_as("protobuf") == response.SerializeToString()
    for name in ("fields", "table"):
        with pytest.raises(Exit) as caught:
            printed_as(name)
        assert caught.value.text == f"{name} not supported as output format"


def test_json_leaves_zeros_and_younger_fields_out() -> None:
    status = rpc.StatusResponse(version="3.5.1", dbSizeQuota=5, storageVersion="3.6", errors=["a<b"])
    assert json_message(status) == '{"version":"3.5.1","errors":["a\\u003cb"]}'
    assert json_message(rpc.AlarmResponse()) == "{}"


def _as_go_struct(value):
    """The fields that are set, by protobuf's own reflection."""
    if isinstance(value, Message):
        return {field.name: _as_go_struct(item) for field, item in value.ListFields()}
    if isinstance(value, bytes):
        return b64encode(value).decode()
    return value if isinstance(value, int) else [_as_go_struct(item) for item in value]


def _random_pair(rng):
    numbers = ("create_revision", "mod_revision", "version", "lease")
    fields = {name: rng.choice([0, 1, -5, 2**63 - 1]) for name in numbers}
    return kv_pb2.KeyValue(key=rng.randbytes(rng.randrange(4)), value=rng.randbytes(rng.randrange(4)), **fields)


@pytest.mark.parametrize("count", [0, 1, 32, 33, 300])
def test_json_of_pairs_and_events_has_exactly_the_fields_that_are_set(count):
    rng, out = random.Random(count), io.BytesIO()
    pairs = [_random_pair(rng) for _ in range(count)]
    events = [
        kv_pb2.Event(type=rng.randrange(2), kv=rng.choice([pair, None]), prev_kv=rng.choice([*pairs[:2], None]))
        for pair in pairs
    ]
    found = rpc.RangeResponse(header=rpc.ResponseHeader(member_id=2, revision=7), kvs=pairs, more=False, count=count)
    printer = make_printer("json", out, hex_wanted=False)
    printer.get(found)
    printer.watch(rpc.WatchResponse(header=found.header, events=events, created=True))
    watched = {"Header": _as_go_struct(found.header), "Events": _as_go_struct(events)}
    expected = [_as_go_struct(found), watched | {"CompactRevision": 0, "Canceled": False, "Created": True}]
    assert out.getvalue().decode() == "".join(json.dumps(each, separators=(",", ":")) + "\n" for each in expected)


@pytest.mark.parametrize(("behavior", "events", "end"), [(V3_6, "[]", ""), (V3_7, "null", ',"CancelReason":""')])
def test_json_of_a_compacted_watch_follows_the_version(behavior, events, end):
    out = io.BytesIO()
    response = rpc.WatchResponse(canceled=True, compact_revision=3)
    make_printer("json", out, hex_wanted=False, behavior=behavior).watch(response)
    rest = f'"CompactRevision":3,"Canceled":true,"Created":false{end}'
    assert out.getvalue().decode() == f'{{"Header":{{}},"Events":{events},{rest}}}\n'


def test_json_of_nested_transactions() -> None:
    inner = rpc.TxnResponse(succeeded=True, responses=[rpc.ResponseOp(response_put=rpc.PutResponse())])
    outer = rpc.TxnResponse(responses=[rpc.ResponseOp(response_txn=inner.SerializeToString())])
    assert json_message(outer) == (
        '{"responses":[{"Response":{"response_txn":{"succeeded":true,"responses":[{"Response":{"response_put":{}}}]}}}]}'
    )


def test_tables_are_boxed_and_aligned_to_the_right() -> None:
    assert table_lines(("id", "is it"), [["1", "true"], ["234", "x"]]) == [
        "+-----+-------+",
        "| ID  | IS IT |",
        "+-----+-------+",
        "|   1 |  true |",
        "| 234 |     x |",
        "+-----+-------+",
    ]


def test_long_cells_break_into_even_lines() -> None:
    assert wrap("short") == ["short"]
    assert wrap("") == [""]
    assert wrap("memberID:1 alarm:NOSPACE memberID:2 alarm:NOSPACE") == [
        "memberID:1 alarm:NOSPACE",
        "memberID:2 alarm:NOSPACE",
    ]
    assert wrap("http://a-very-long-word-that-cannot-be-broken x") == [
        "http://a-very-long-word-that-cannot-be-broken",
        "x",
    ]


def test_a_watch_writes_a_long_json_line_in_one_call() -> None:
    """A signal is the usual end of a watch. Between two calls, it would leave half a line."""
    writes = []

    class File(io.BytesIO):
        def write(self, data):
            writes.append(bytes(data))
            return len(data)

    events = [kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"k", value=b"v" * 1000))] * 500
    printer = make_printer("json", io.BufferedWriter(File()), hex_wanted=False)
    printer.watch(rpc.WatchResponse(events=events))
    printer.flush()

    assert len(writes) == 1
    assert writes[0].endswith(b"}\n") and len(json.loads(writes[0])["Events"]) == 500
