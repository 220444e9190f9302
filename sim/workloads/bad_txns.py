"""Damages a valid transaction at some depth. It must be refused as malformed, or as too large."""

import random
from typing import Final

from etcdkit.base.errors import INTERNAL, EtcdError, TooManyOps
from etcdkit.base.invariant import InvariantError
from etcdkit.base.varint import encode_varint
from etcdkit.pb import rpc_pb2
from etcdkit.state.mvcc.validate import check_txn_request
from sim.workloads.key_workload import UNKNOWN_FIELDS
from sim.workloads.requests import MOD_REVISION, Compare, Range, Txn, to_proposal

OPS_MAX: Final = 8
# In any message: a known field as a number; bytes and a fixed number that end early; a group without its end, and one
# without its start; field 0.
BAD_FIELDS: Final = (b"\x08\x01", b"\xa2\x06\x05x", b"\xa5\x06ab", b"\xa3\x06", b"\xa4\x06", b"\x02\x00")
# More than any message may have.
UNKNOWN_COUNT: Final = 50
# Field numbers.
SUCCESS: Final = 2
RANGE: Final = 1
NESTED: Final = 4


def check_bad_txn(rng: random.Random) -> None:
    is_malformed = rng.random() < 0.6
    if is_malformed or rng.random() < 0.5:
        body = _make_level(rng.choice(BAD_FIELDS) if is_malformed else UNKNOWN_FIELDS[0] * UNKNOWN_COUNT, rng)
        depth = rng.choice((1, 2))  # protobuf itself parses the first level
    else:
        body, depth = to_proposal(_make_oversized(rng))[1].SerializeToString(), rng.choice((0, 1))
    for _ in range(depth):
        body = _wrap(SUCCESS, _wrap(NESTED, body))
    try:
        check_txn_request(rpc_pb2.TxnRequest.FromString(body), OPS_MAX)
    except EtcdError as error:
        if error.code == INTERNAL if is_malformed else isinstance(error, TooManyOps):
            return
    raise InvariantError(f"{body!r} is not refused as {'malformed' if is_malformed else 'too large'}")


def _make_level(fields: bytes, rng: random.Random) -> bytes:
    """Return a transaction with one range. The range, its operation or the transaction ends with `fields`."""
    ends = rng.sample((fields, b"", b""), 3)
    read: bytes = to_proposal(Range(b"k"))[1].SerializeToString()
    return _wrap(SUCCESS, _wrap(RANGE, read + ends[0]) + ends[1]) + ends[2]


def _make_oversized(rng: random.Random) -> Txn:
    counts = rng.sample((OPS_MAX + 1, 1, 0), 3)
    return Txn((Compare(b"k", MOD_REVISION, 0),) * counts[0], (Range(b"k"),) * counts[1], (Range(b"k"),) * counts[2])


def _wrap(number: int, body: bytes) -> bytes:
    return encode_varint(number << 3 | 2) + encode_varint(len(body)) + body
