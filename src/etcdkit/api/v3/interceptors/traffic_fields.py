"""What the audit log and `top` show of a v3 call. A field that `pb.rpc_table` does not name is never shown."""

from operator import attrgetter
from typing import Any, Final

from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from etcdkit.api.traffic.audit import lease_field, text_field, without_user
from etcdkit.api.v3.interceptors.traffic_txn import first_key, has_range, may_write
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.rpc_table import EITHER, INNER, WRITE, RpcSpec

_ENUMS: Final[dict[str, dict[int, str]]] = {
    label: {number: name for name, number in enum.items()}
    for label, enum in (
        ("alarm", rpc.AlarmType),
        ("alarm_action", rpc.AlarmRequest.AlarmAction),
        ("downgrade_action", rpc.DowngradeRequest.DowngradeAction),
        ("permission", auth_pb2.Permission.Type),
    )
}


class ShownFields:
    """The fields of one message type that may be shown."""

    def __init__(self, descriptor: Any, names: str, *, is_needed: bool = False) -> None:
        """`is_needed`: parse it even if it has no field to show."""
        self._parse: Any = GetMessageClass(descriptor).FromString if names or is_needed else None
        self._fields: list[tuple[str, Any]] = [
            (name.partition("=")[0], attrgetter(name.rpartition("=")[2])) for name in names.split()
        ]

    def parse(self, pieces: bytes | list[bytes]) -> Any:
        """Return the message; None if it is invalid or has nothing to show."""
        if self._parse is None:
            return None
        try:
            return self._parse(pieces if isinstance(pieces, bytes) else b"".join(pieces))
        except DecodeError:
            return None

    def first_bytes(self, message: Any) -> bytes:
        value = self._fields[0][1](message)
        return value if isinstance(value, bytes) else b""

    def show(self, message: Any) -> str:
        text = ""
        if message is not None:
            for label, get in self._fields:
                text += _field(label, get(message))
        return text


def _field(label: str, value: Any) -> str:
    if isinstance(value, bytes):
        return text_field(label, value)
    if isinstance(value, bool):
        return f',"{label}":{"true" if value else "false"}'
    if not isinstance(value, int):
        return text_field(label, (value if isinstance(value, str) else ",".join(map(without_user, value))).encode())
    if label == "lease":
        return lease_field(value)
    if label == "member":
        return f',"member":"{value:x}"' if value else ""
    if label in _ENUMS:
        return f',"{label}":"{_ENUMS[label].get(value, value)}"'
    return f',"{label}":{value}'


class MethodFacts:
    """One method."""

    def __init__(self, spec: RpcSpec) -> None:
        self.name = spec.name
        self.kind = spec.effect
        self.is_range = self.name == "KV/Range"
        # The service answers these even at a stop; others may run in a task, which a stop cancels.
        self.is_always_answered = self.name in ("KV/Range", "KV/Put", "KV/DeleteRange", "KV/Txn")
        self.is_txn = self.name == "KV/Txn"
        self.is_revoke = self.name == "Lease/LeaseRevoke"
        self.is_login = self.name == "Auth/Authenticate"
        descriptor = spec.get_descriptor()
        of_request, _, of_response = spec.audited.partition(">")
        self.request = ShownFields(descriptor.input_type, of_request, is_needed=self.is_txn)
        self.response = ShownFields(descriptor.output_type, of_response)
        self._is_queue = spec.permission == INNER

    def is_write(self, request: Any) -> bool:
        if self.kind != EITHER or request is None:
            return self.kind == WRITE
        if not self.is_txn:
            return bool(request.action != rpc.AlarmRequest.GET)
        return may_write(request)

    def is_list(self, message: bytes) -> bool:
        """Return whether a request reads or deletes a range of keys."""
        if self.name not in ("KV/Range", "KV/RangeStream", "KV/DeleteRange", "KV/Txn"):
            return False
        request = self.request.parse(message)
        return request is not None and (has_range(request) if self.is_txn else bool(request.range_end))

    def key_of(self, request: Any) -> bytes:
        """Return the key by which a request is counted: the first one of a transaction, the folder of a lock."""
        if request is None:
            return b""
        if self.is_txn:
            return first_key(request)
        if self._is_queue and self.name != "Lock/Unlock":
            return self.request.first_bytes(request) + b"/"
        return b"" if self.name.startswith("Auth/") else self.request.first_bytes(request)
