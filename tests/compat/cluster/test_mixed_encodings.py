"""Unusual encodings in a mixed cluster: whichever member proposes a request, all do what upstream alone does."""

import random
from contextlib import contextmanager
from dataclasses import replace

import pytest
from google.protobuf.message import DecodeError

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.repair.log_replay import walk_txn
from etcdkit.state.mvcc.txn_plan import RANGE
from tests.compat.transcript import record
from tests.support.compat.both import Client
from tests.support.compat.encodings import encode_oddly, field
from tests.support.compat.mixed import OURS, REAL, binary_of, wait_agreed
from tests.support.compat.operations import generate
from tests.support.harness import start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow

OPERATIONS = 700
PROPOSED = {
    b"Put": pb.PutRequest,
    b"DeleteRange": pb.DeleteRangeRequest,
    b"Txn": pb.TxnRequest,
    b"LeaseGrant": pb.LeaseGrantRequest,
    b"LeaseRevoke": pb.LeaseRevokeRequest,
    b"Alarm": pb.AlarmRequest,
}


@contextmanager
def start_pair(folder, version):
    """Give our member, and an upstream member of that version."""
    binaries = [binary_of(OURS), binary_of(REAL) if version == "3.5.1" else go_etcd(version) / "etcd"]
    own_flags = [[f"--behave-as={version[:3]}"], []]
    with start_etcd_cluster(folder, 2, binaries=binaries, own_flags=own_flags, steady=True) as cluster:
        yield cluster.members


def odd_operations(seed):
    rng = random.Random(seed)
    for operation in generate(seed, OPERATIONS, compactions=False):
        try:
            request = PROPOSED[operation.path.rpartition(b"/")[2]].FromString(operation.message)
        except KeyError, DecodeError:
            continue
        if not isinstance(request, pb.TxnRequest) or is_comparable(request):
            yield replace(operation, message=encode_oddly(rng, request))


def is_comparable(txn):
    """Upstream's members diverge if a revision does not exist."""
    ranges = [op.request for level in walk_txn(txn) for op in level.success + level.failure if op.kind == RANGE]
    return not any(request.revision for request in ranges)


def record_without_ids(endpoint, operations):
    replies = record(endpoint, operations)
    for reply in replies:
        if reply.message is not None:
            reply.message.header.CopyFrom(pb.ResponseHeader(revision=reply.message.header.revision))
    return replies


@pytest.mark.parametrize(("version", "seed"), [("3.5.37", 1), ("3.6.18", 2), ("3.7.5", 3)])
def test_random_requests_mean_the_same_to_all_members(tmp_path, version, seed):
    operations = list(odd_operations(seed))
    for name in ("alone", "pair"):
        (tmp_path / name).mkdir()
    with start_etcd(tmp_path / "alone", binary=go_etcd(version) / "etcd") as alone:
        expected = record_without_ids(alone.endpoint, operations)

    actual = []
    with start_pair(tmp_path / "pair", version) as members:
        half = len(operations) // 2
        for proposer, share in zip(members, (operations[:half], operations[half:]), strict=True):
            actual += record_without_ids(proposer.endpoint, share)
            wait_agreed(members)

    assert sum(reply.code == 0 for reply in expected) > half
    for operation, theirs, ours in zip(operations, expected, actual, strict=True):
        assert ours == theirs, f"{operation.text}\n{operation.message[:500]}\n-- real --\n{theirs}\n-- ours --\n{ours}"


def test_an_empty_range_end_in_a_nested_deletion_means_one_key(tmp_path):
    """Before 3.5.37, a member that finds it in the log deletes all later keys."""
    deletion = field(1, b"a") + field(2, b"")
    with start_pair(tmp_path, "3.5.1") as (ours, real), Client(ours.endpoint) as client:
        for key in (b"a", b"b"):
            client.call("KV/Put", pb.PutRequest(key=key), pb.PutResponse)

        assert client.status("KV/Txn", field(2, field(4, field(2, field(3, deletion))))) == (0, "")

        with Client(real.endpoint) as witness:
            left = witness.call("KV/Range", pb.RangeRequest(key=b"a", range_end=b"z"), pb.RangeResponse)
        assert [kv.key for kv in left.kvs] == [b"b"]


# Unknown fields that upstream 3.5 and 3.6 copy into their log, and the protobuf library refuses.
ODD_FIELDS = {
    "a tag of six bytes": "f88080808000 01",
    "a field number of 61 bits": "f8808080808080808001 01",
    "a tag above 64 bits": "f880808080808080807e 01",
    "a size above 64 bits": "7a 8180808080808080807e ff",
    "a value above 64 bits": "78 ffffffffffffffffff7f",
    "a group that ends with another number": "7b 0801 74",
    "field 0 in a group": "7b 0001 7c",
    "deep groups": "7b" * 300 + "7c" * 300,
}


def place_everywhere(name, odd):
    """Give (method, request) with `odd` at each level of a request. Each puts a key of its own."""

    def put(place):
        return field(1, f"{name} in {place}".encode())

    def txn(operation):
        return field(2, operation)

    yield "KV/Put", put("a put") + odd
    yield "KV/Txn", txn(field(2, put("a transaction's put") + odd))
    yield "KV/Txn", txn(field(4, txn(field(2, put("a nested put") + odd))))
    yield "KV/Txn", txn(field(4, txn(field(2, put("a nested operation")) + odd)))
    yield "KV/Txn", txn(field(4, txn(field(2, put("a nested transaction"))) + odd))


def test_our_member_applies_all_unknown_fields_that_upstream_proposes(tmp_path):
    requests = [each for name, odd in ODD_FIELDS.items() for each in place_everywhere(name, bytes.fromhex(odd))]
    with start_pair(tmp_path, "3.5.37") as (ours, real):
        with Client(real.endpoint) as client:
            for method, message in requests:
                assert client.status(method, message) == (0, ""), message

        with Client(ours.endpoint) as witness:
            found = witness.call("KV/Range", pb.RangeRequest(key=b"\0", range_end=b"\0"), pb.RangeResponse)
        assert found.count == len(requests)
        wait_agreed([ours, real])


def test_text_that_would_end_a_member_of_3_7_is_refused(tmp_path):
    bad = b"\xff"
    requests = [
        ("Auth/UserGet", pb.AuthUserGetRequest(name=bad)),
        ("Auth/UserAdd", pb.AuthUserAddRequest(name=bad, password=b"p")),
        ("Auth/UserChangePassword", pb.AuthUserChangePasswordRequest(name=b"u", hashedPassword=bad)),
        ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=bad, role=b"r")),
        ("Auth/RoleDelete", pb.AuthRoleDeleteRequest(role=bad)),
    ]
    with start_pair(tmp_path, "3.7.5") as members:
        with Client(members[0].endpoint) as client, Client(members[1].endpoint) as witness:
            for method, request in requests:
                message = request.SerializeToString()
                assert client.status(method, message) == witness.status(method, message), method
            assert client.status("Auth/RoleAdd", field(1, "rôle".encode())) == (0, "")
        wait_agreed(members)


def test_a_cluster_without_upstream_members_refuses_such_text_too(tmp_path):
    binaries, flags = [binary_of(OURS)] * 2, ["--behave-as=3.7"]
    with start_etcd_cluster(tmp_path, 2, binaries=binaries, flags=flags, steady=True) as cluster:
        for member, name in zip(cluster.members, (b"\xfe", b"\xff"), strict=True):
            with Client(member.endpoint) as client:
                # A member refuses it until it has had a request from the other one, which shows its program.
                wait_until(lambda: client.status("Auth/RoleAdd", field(1, name))[1].endswith("invalid UTF-8"))  # noqa: B023
