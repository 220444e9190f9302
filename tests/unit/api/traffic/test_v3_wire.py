"""What is read from bytes is what protobuf reads."""

import random

from etcdkit.api.traffic.v3_wire import find_only_key, find_revision
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.pb.rpc_pb2 import PutRequest


def test_a_key_is_found_only_in_a_put_that_has_nothing_else_to_show():
    rng, found = random.Random(1), 0
    for _ in range(5000):
        put = PutRequest(key=rng.randbytes(rng.choice([1, 9, 127, 128])), value=bytes(rng.choice([0, 1, 128, 20_000])))
        data = bytearray(put.SerializeToString() + rng.choice([b"", b"", b"\x18\x01", b"\x0a\x01x"]))
        for _ in range(rng.randrange(3)):
            data[rng.randrange(min(len(data), 16))] = rng.choice([0, 1, 0x0A, 0x12, 0x80, 0xFF])
        data = bytes(data[: rng.choice([None, None, rng.randrange(16)])])
        if key := find_only_key(data):
            found += 1
            assert (PutRequest.FromString(data).key, PutRequest.FromString(data).lease) == (key, 0)
    assert found > 300


def test_revisions():
    for member_id in (1, 2**64 - 1):
        header = HeaderEncoder(cluster_id=300, member_id=member_id, get_term=lambda: 24, get_revision=lambda: 1)
        for revision in (1, 127, 128, 2**63 - 1):
            assert find_revision(header.encode(revision) + b"\x18\x05") == revision
        assert find_revision(header.encode_without_revision()) == find_revision(b"") == 0
