"""Protobuf tags of the messages that the store encodes itself: the field number times 8, plus the wire type."""

from typing import Final

# KeyValue
KV_KEY: Final = b"\x0a"
KV_CREATE_REVISION: Final = b"\x10"
KV_MOD_REVISION: Final = b"\x18"
KV_VERSION: Final = b"\x20"
KV_VALUE: Final = b"\x2a"
KV_LEASE: Final = b"\x30"
# Every response, and its ResponseHeader
HEADER: Final = b"\x0a"
HEADER_REVISION: Final = b"\x18"
# RangeResponse, PutResponse, DeleteRangeResponse, TxnResponse
RANGE_KVS: Final = b"\x12"
RANGE_MORE: Final = b"\x18"
RANGE_COUNT: Final = b"\x20"
PUT_PREV_KV: Final = b"\x12"
DELETE_DELETED: Final = b"\x10"
DELETE_PREV_KVS: Final = b"\x1a"
TXN_SUCCEEDED: Final = b"\x10"
TXN_RESPONSES: Final = b"\x1a"
# ResponseOp
OP_RANGE: Final = b"\x0a"
OP_PUT: Final = b"\x12"
OP_DELETE_RANGE: Final = b"\x1a"
OP_TXN: Final = b"\x22"
# Event, and its field in WatchResponse
EVENT_TYPE: Final = b"\x08"
EVENT_KV: Final = b"\x12"
EVENT_PREV_KV: Final = b"\x1a"
WATCH_EVENTS: Final = b"\x5a"
