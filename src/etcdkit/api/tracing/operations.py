"""Names and attributes of the spans below that of a call. They carry keys, never values or passwords.

Upstream: etcdserver/v3_server.go and api/v3rpc/watch.go of 3.7.
"""

from collections.abc import Iterable
from typing import Any, Final

from google.protobuf.message import DecodeError

from etcdkit.pb import rpc_pb2 as rpc

type Attributes = dict[str, str | int | bool]

# A key may have megabytes. This bounds the queue of spans, and keeps a batch below a collector's limit of 4 MiB.
KEY_BYTES_MAX: Final = 512
# How much of a transaction is looked at. It is not validated yet, and a million empty operations would stall the loop.
OPS_MAX: Final = 1024

_KEYS: Final = {"range_begin": "key", "range_end": "range_end"}
_RANGE: Final = _KEYS | {"rev": "revision", "limit": "limit", "count_only": "count_only"}
# By method: the span's name, the request's class, and the request's field for each attribute.
_OPERATIONS: Final[dict[str, tuple[str, Any, dict[str, str]]]] = {
    "KV/Range": ("range", rpc.RangeRequest, _RANGE | {"keys_only": "keys_only"}),
    "KV/RangeStream": ("range_streaming", rpc.RangeRequest, _RANGE),
    "KV/Put": ("put", rpc.PutRequest, {"key": "key"}),
    "KV/DeleteRange": ("delete_range", rpc.DeleteRangeRequest, _KEYS),
    "KV/Compact": ("compact", rpc.CompactionRequest, {"is_physical": "physical", "rev": "revision"}),
    "Lease/LeaseGrant": ("lease_grant", rpc.LeaseGrantRequest, {"id": "ID", "ttl": "TTL"}),
    "Lease/LeaseRevoke": ("lease_revoke", rpc.LeaseRevokeRequest, {"id": "ID"}),
    "Lease/LeaseKeepAlive": ("lease_renew", rpc.LeaseKeepAliveRequest, {"id": "ID"}),
}


def find_operation(method: str, message: bytes) -> tuple[str, Attributes] | None:
    """Return name and attributes of the span for a request, if it has one."""
    try:
        if method == "KV/Txn":
            return "txn", _describe_txn(rpc.TxnRequest.FromString(message))
        if method == "Watch/Watch":
            watch = rpc.WatchRequest.FromString(message)
            return ("watch", _describe_watch(watch.create_request)) if watch.HasField("create_request") else None
        if method not in _OPERATIONS:
            return None
        name, request_class, fields = _OPERATIONS[method]
        request = request_class.FromString(message)
    except DecodeError:
        return None  # the handler refuses it
    attributes: Attributes = {}
    for attribute, field in fields.items():
        value = getattr(request, field)
        attributes[attribute] = _show_key(value) if isinstance(value, bytes) else value
    return name, attributes


def _describe_txn(txn: rpc.TxnRequest) -> Attributes:
    success, failure = txn.success[:OPS_MAX], txn.failure[:OPS_MAX]
    kinds = (op.WhichOneof("request") or "" for op in success)
    keys = (op.request_put.key or op.request_range.key or op.request_delete_range.key for op in success)
    leases = (op.request_put.lease for op in success if op.HasField("request_put"))
    return {
        "compare_first_key": _show_first_key(each.key for each in txn.compare[:OPS_MAX]),
        "success_first_key": _show_first_key(keys),
        "success_first_type": next(kinds, "").removeprefix("request_"),
        "success_first_lease": next(leases, -1),
        "compare_len": len(txn.compare),
        "success_len": len(txn.success),
        "failure_len": len(txn.failure),
        "read_only": all(op.HasField("request_range") for op in (*success, *failure)),
    }


def _describe_watch(watch: rpc.WatchCreateRequest) -> Attributes:
    return {
        "key": _show_key(watch.key or b"\0"),
        "range_end": "" if watch.range_end == b"\0" else _show_key(watch.range_end),
        "start_rev": watch.start_revision,
        "progress_notify": watch.progress_notify,
        "prev_kv": watch.prev_kv,
        "fragment": watch.fragment,
    }


def _show_first_key(keys: Iterable[bytes]) -> str:
    return _show_key(next(filter(None, keys), b""))


def _show_key(key: bytes) -> str:
    """OTLP's strings must be UTF-8: a single other one would cost its whole batch."""
    return key[:KEY_BYTES_MAX].decode(errors="backslashreplace")
