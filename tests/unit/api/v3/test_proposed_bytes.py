"""What the API puts into the log for a request in an unusual encoding, and how such entries of 1.0.0 are read."""

import random

import pytest
from google.protobuf.message import DecodeError

from etcdkit.api.v3.dispatch import known_bytes
from etcdkit.api.v3.kv import KvApi, is_canonical_put
from etcdkit.base.errors import EtcdError
from etcdkit.embed.grpc_methods import make_txn_precheck
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.repair.log_replay import puts_of
from etcdkit.state.mvcc.answer import SLICE_KVS, run_steps
from etcdkit.state.mvcc.txn_plan import encode_steps
from etcdkit.state.mvcc.validate import check_txn_request
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.reader import read_contents
from tests.support.compat.encodings import encode_oddly, field
from tests.support.compat.operations import generate
from tests.support.event_loop import run
from tests.support.storage.machine import FIRST_REQUEST_ID, open_machine
from tests.unit.api.v3.unary_call import open_api

KEY = field(1, b"k")


def nest(level):
    return field(2, field(4, level))


@pytest.mark.medium
def test_the_log_has_the_canonical_encoding_of_each_request(tmp_path):
    rng = random.Random(1)

    async def scenario():
        async with open_api(tmp_path) as api:
            server, expected = api.server, {}
            kv = KvApi(
                server.reads,
                api.dispatcher,
                api.header,
                server.upkeep.compactions,
                make_txn_precheck(server),
                txn_ops_max=128,
            )
            methods = {
                b"Put": (kinds.PUT, pb.PutRequest, kv.put),
                b"DeleteRange": (kinds.DELETE_RANGE, pb.DeleteRangeRequest, kv.delete_range),
                b"Txn": (kinds.TXN, pb.TxnRequest, kv.txn),
                b"Compact": (kinds.COMPACTION, pb.CompactionRequest, kv.compact),
                b"LeaseGrant": (kinds.LEASE_GRANT, pb.LeaseGrantRequest, api.lease.grant),
                b"LeaseRevoke": (kinds.LEASE_REVOKE, pb.LeaseRevokeRequest, api.lease.revoke),
                b"Alarm": (kinds.ALARM, pb.AlarmRequest, api.maintenance.alarm),
            }
            for operation in generate(1, 500):
                name = operation.path.rpartition(b"/")[2]
                if name in methods and "garbage" not in operation.text:
                    kind, request_type, handle = methods[name]
                    before = server.raft.last_index
                    await api.call(handle, encode_oddly(rng, request_type.FromString(operation.message)))
                    if server.raft.last_index > before:
                        expected[server.raft.last_index] = field(kind, operation.message)
            return expected

    expected = run(scenario())

    log = {
        entry.index: entry.data for entry in read_contents(str(tmp_path / "data/member/wal"), WalSnapshot(0, 0)).entries
    }
    assert len(expected) > 200
    for index, start in expected.items():
        assert log[index].startswith(start)


def test_a_put_keeps_its_bytes_exactly_if_encoding_it_again_would_change_nothing():
    rng = random.Random(1)
    tags = [b"\x0a", b"\x12", b"\x18", b"\x20", b"\x28", b"\x30", b"\x08", b"\x1a", b"\x38", b"\x8a\x00", b"\x98\x01"]
    numbers = [b"\x00", b"\x01", b"\x02", b"\x81\x00", b"\x80\x01", b"\xff" * 9 + b"\x01", b"\xff" * 9 + b"\x03"]
    contents = [b"\x01k", b"\x00", b"\x81\x00k", b"\x81\x80\x80\x80\x80\x00k", b"\x80\x01" + bytes(128)]
    outcomes = []
    for _ in range(5000):
        chosen = rng.choices(tags, k=rng.randint(1, 3))
        body = b"".join(tag + rng.choice(contents if tag[0] & 7 == 2 else numbers) for tag in chosen)
        try:
            outcomes.append(known_bytes(pb.PutRequest.FromString(body)) == body)
        except DecodeError:
            continue
        assert is_canonical_put(body) == outcomes[-1], body
    assert min(outcomes.count(True), outcomes.count(False)) > 200


def test_deep_nesting_is_encoded_in_slices():
    depth = 3 * SLICE_KVS
    odd, canonical = field(2, field(3, KEY + field(2, b""))), field(2, field(3, KEY))
    for _ in range(depth):
        odd, canonical = nest(odd), nest(canonical)
    plan = check_txn_request(pb.TxnRequest.FromString(odd), depth + 1)

    assert len(list(encode_steps(plan))) >= 3
    assert run_steps(encode_steps(plan)) == canonical


@pytest.mark.parametrize("level", [b"\x23", b"\x24", b"\x23\x24\x24", b"\x10\x01", b"\x23" * 999 + b"\x24" * 999])
def test_broken_or_endless_groups_and_wrong_types_in_a_nested_level_are_refused(level):
    with pytest.raises(EtcdError):
        check_txn_request(pb.TxnRequest.FromString(nest(level)), 128)


def test_entries_of_1_0_0_keep_their_meaning_also_for_the_repair(tmp_path):
    deletion = field(2, field(3, field(1, b"a") + field(2, b"")))
    repeated_put = field(2, field(2, field(1, b"x") + field(2, b"replaced")) + field(2, field(1, b"c")))
    data = kinds.InternalEncoder().encode(kinds.TXN, FIRST_REQUEST_ID, nest(deletion + repeated_put))
    with open_machine(tmp_path) as machine:
        for key in (b"a", b"b"):
            machine.apply(kinds.PUT, pb.PutRequest(key=key))

        machine.apply_data(data)

        found = pb.RangeResponse.FromString(machine.apply(kinds.RANGE, pb.RangeRequest(key=b"a", range_end=b"z")).body)
    assert [(kv.key, kv.value) for kv in found.kvs] == [(b"b", b""), (b"c", b"")]
    assert puts_of(kinds.decode_entry_data(data)) == [pb.PutRequest(key=b"c")]
