"""Builds the requests as bytes.

Values have 256 bytes and keys 8, as in etcd's own published benchmark. Distinct keys are spread over the key space by a
multiplication that reaches every 64-bit number once: so their order of arrival differs from their order in the index.
"""

from typing import Final

from benchmarks.values import fixed_value
from etcdkit.pb import kv_pb2, rpc_pb2

VALUE_BYTES: Final = 256
KEY: Final = b"benchkey"
VALUE: Final = fixed_value(VALUE_BYTES)
# Odd, and therefore invertible modulo 2^64 (derived from the golden ratio, Knuth 6.4).
SPREAD: Final = 0x9E3779B97F4A7C15
RANGE_KEYS: Final = 1000
# The range [\0, \0) contains every key.
EVERY_KEY: Final = b"\0"
# The prefix of the keys with large values, and the first key after them.
OBJECTS: Final = b"/objects/"
OBJECTS_END: Final = b"/objects0"
REVISION_MAX: Final = (1 << 63) - 1

PUT_PATH: Final = b"/etcdserverpb.KV/Put"
RANGE_PATH: Final = b"/etcdserverpb.KV/Range"
TXN_PATH: Final = b"/etcdserverpb.KV/Txn"
STATUS_PATH: Final = b"/etcdserverpb.Maintenance/Status"
HASH_KV_PATH: Final = b"/etcdserverpb.Maintenance/HashKV"
WATCH_PATH: Final = b"/etcdserverpb.Watch/Watch"
# The prefix of the method's path.
AUTH_PATH: Final = b"/etcdserverpb.Auth/"

# A put of an 8-byte key consists of these bytes with the key in between.
PUT_HEAD: Final = b"\x0a\x08"
PUT_TAIL: Final = rpc_pb2.PutRequest(value=VALUE).SerializeToString()


def distinct_key(number: int) -> bytes:
    """Return the distinct key with this number, 8 bytes."""
    return (number * SPREAD & 0xFFFF_FFFF_FFFF_FFFF).to_bytes(8, "big")


def put(key: bytes = KEY) -> bytes:
    return rpc_pb2.PutRequest(key=key, value=VALUE).SerializeToString()


def distinct_puts(first: int, count: int) -> list[bytes]:
    """Return puts of `count` distinct keys, beginning with number `first`."""
    return [PUT_HEAD + distinct_key(number) + PUT_TAIL for number in range(first, first + count)]


def put_many(first: int, count: int) -> bytes:
    """Return one transaction that puts `count` distinct keys, beginning with number `first`."""
    request = rpc_pb2.TxnRequest()
    for number in range(first, first + count):
        request.success.add().request_put.MergeFromString(PUT_HEAD + distinct_key(number) + PUT_TAIL)
    return request.SerializeToString()


def compare_and_put() -> bytes:
    """Return a transaction that puts the key if it exists."""
    request = rpc_pb2.TxnRequest()
    compare = request.compare.add()
    compare.target = rpc_pb2.Compare.VERSION
    compare.result = rpc_pb2.Compare.GREATER
    compare.key = KEY
    compare.version = 0
    request.success.add().request_put.MergeFromString(put())
    return request.SerializeToString()


def object_key(number: int) -> bytes:
    return OBJECTS + b"%08d" % number


def update(key: bytes, value: bytes) -> bytes:
    """Return a transaction in the form of Kubernetes' updates. Its compare always holds, so it can be prepared."""
    request = rpc_pb2.TxnRequest()
    request.compare.add(target=rpc_pb2.Compare.MOD, result=rpc_pb2.Compare.LESS, key=key, mod_revision=REVISION_MAX)
    request.success.add(request_put=rpc_pb2.PutRequest(key=key, value=value))
    request.failure.add(request_range=rpc_pb2.RangeRequest(key=key))
    return request.SerializeToString()


def range_page(first: bytes, *, limit: int) -> bytes:
    """Return a range of the objects from the key `first` on."""
    return rpc_pb2.RangeRequest(key=first, range_end=OBJECTS_END, limit=limit).SerializeToString()


def range_one(key: bytes = KEY, *, serializable: bool) -> bytes:
    return rpc_pb2.RangeRequest(key=key, serializable=serializable).SerializeToString()


def range_all() -> bytes:
    return rpc_pb2.RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY).SerializeToString()


def count_all() -> bytes:
    return rpc_pb2.RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY, count_only=True).SerializeToString()


def watch_prefix(prefix: bytes) -> bytes:
    create = rpc_pb2.WatchCreateRequest(key=prefix, range_end=prefix[:-1] + bytes([prefix[-1] + 1]), prev_kv=True)
    return rpc_pb2.WatchRequest(create_request=create).SerializeToString()


def key_values(answer: bytes) -> list[kv_pb2.KeyValue]:
    return list(rpc_pb2.RangeResponse.FromString(answer).kvs)


def framed(message: bytes) -> bytes:
    """Return the message as a gRPC body, which h2load posts."""
    return b"\0" + len(message).to_bytes(4, "big") + message
