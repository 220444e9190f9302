"""The JSON format: etcd's structs as Go's encoding/json writes them: bytes as base64, zero values left out.

Fields have the order and the names of the .proto file. Exceptions, all from Go's struct tags:
  * the result of an operation is under "Response", with the name of the oneof;
  * some responses are not protobuf structs in Go: leases include the fields of the header, watches use capital letters;
  * before 3.7, `member list --hex` has its own form.
"""

__lazy_modules__ = ["etcdkit.pb"]

from binascii import b2a_base64
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from google.protobuf.message import Message

from etcdkit.base.go.duration import format_nanoseconds
from etcdkit.base.go.text import json_string, to_text
from etcdkit.cli.common.printer.base import EndpointHash, EndpointHealth, EndpointStatus, Printer, SnapshotStatus
from etcdkit.cli.common.printer.json_pairs import json_event, json_pair
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.fields import is_repeated

# The fields that only `Behavior.prints_storage_details` shows.
_STORAGE_DETAILS: Final = ("storageVersion", "dbSizeQuota", "downgradeInfo", "hash_revision")
# With --hex, in the responses about members.
_IDS: Final = ("cluster_id", "member_id", "ID")

# These have text in Go's structs and bytes in our messages, because they may not be valid UTF-8.
_TEXTS: Final = ("AuthUserListResponse", "AuthUserGetResponse", "AuthRoleListResponse")
_PIECE_ITEMS: Final = 32


def json_message(message: Message, *, hidden: Sequence[str] = _STORAGE_DETAILS, hex_ids: bool = False) -> str:
    """Return one message as Go writes its struct, without the fields named in `hidden`."""
    return "".join(_pieces(message, hidden, hex_ids))


def _pieces(message: Message, hidden: Sequence[str], hex_ids: bool) -> Iterator[str]:
    """Yield the text in pieces, so that a long list is never in memory as JSON."""
    name = message.DESCRIPTOR.name
    fields = [field for field in message.DESCRIPTOR.fields if field.name not in hidden and _is_set(message, field)]
    yield "{"
    for number, field in enumerate(fields):
        value = getattr(message, field.name)
        if number:
            yield ","
        if name == "ResponseOp":
            yield f'"Response":{{"{field.name}":{_operation_response(message, field.name)}}}'
        elif is_repeated(field):
            yield f'"{field.name}":'
            yield from _list_pieces(value, _text if name in _TEXTS else _choose_writer(field, hex_ids))
        elif hex_ids and field.name in _IDS:
            yield f'"{field.name}":"{value:x}"'
        else:
            yield f'"{field.name}":{_choose_writer(field, hex_ids)(value)}'
    yield "}"


def _list_pieces(items: Sequence[Any], write: Callable[[Any], str]) -> Iterator[str]:
    yield "["
    for start in range(0, len(items), _PIECE_ITEMS):
        if start:
            yield ","
        yield ",".join(map(write, items[start : start + _PIECE_ITEMS]))
    yield "]"


def _is_set(message: Message, field: Any) -> bool:
    if is_repeated(field):
        return bool(getattr(message, field.name))
    if field.message_type is not None or field.containing_oneof is not None:
        return message.HasField(field.name)
    return bool(getattr(message, field.name))


def _operation_response(message: Message, name: str) -> str:
    value = getattr(message, name)
    if isinstance(value, Message):
        return json_message(value)
    # A nested transaction is stored as bytes.
    return json_message(rpc.TxnResponse.FromString(value))


def _choose_writer(field: Any, hex_ids: bool) -> Callable[[Any], str]:
    """Return the function that writes one value of a field."""
    if field.type == field.TYPE_MESSAGE:
        return json_pair if field.message_type.name == "KeyValue" else partial(json_message, hex_ids=hex_ids)
    if field.type == field.TYPE_BYTES:
        return json_bytes
    if field.type == field.TYPE_BOOL:
        return _boolean
    return json_string if field.type == field.TYPE_STRING else str


def _header_members(header: rpc.ResponseHeader) -> list[str]:
    return [f'"{field.name}":{number}' for field, number in header.ListFields()]


def _boolean(value: bool) -> str:
    return "true" if value else "false"


def _text(value: bytes) -> str:
    return json_string(to_text(value))


def json_bytes(value: bytes) -> str:
    return '"' + b2a_base64(value, newline=False).decode() + '"'


def json_members(**members: str) -> str:
    """Return an object from members whose values are JSON already."""
    return "{" + ",".join(f'"{name}":{value}' for name, value in members.items()) + "}"


class JsonPrinter(Printer):
    """Prints the JSON format."""

    name = "json"

    def _message(self, response: Message) -> None:
        is_about_members = "members" in response.DESCRIPTOR.fields_by_name
        hex_ids = self._hex and is_about_members and self.behavior.has_hex_member_json
        self._out.writelines(map(str.encode, _pieces(response, _STORAGE_DETAILS, hex_ids)))
        self.line(b"")

    def watch(self, response: rpc.WatchResponse) -> None:
        is_refused = response.created and response.canceled
        if is_refused:
            response = type(response)(canceled=True)  # Go's client makes its own response of a refusal.
        is_null = is_refused or (self.behavior.prints_null_events and not response.events)
        # One write: a signal is the usual end of a watch, and must not leave half a line.
        line = bytearray(f'{{"Header":{{{",".join(_header_members(response.header))}}},"Events":'.encode())
        for piece in ["null"] if is_null else _list_pieces(response.events, json_event):
            line += piece.encode()
        reason = f',"CancelReason":{json_string(response.cancel_reason)}' if self.behavior.prints_cancel_reason else ""
        line += (
            f',"CompactRevision":{response.compact_revision},'
            f'"Canceled":{_boolean(response.canceled)},"Created":{_boolean(response.created)}{reason}}}\n'
        ).encode()
        self._out.write(line)

    def lease_grant(self, response: rpc.LeaseGrantResponse) -> None:
        self._flat(
            response.header, [f'"ID":{response.ID}', f'"TTL":{response.TTL}', f'"Error":{json_string(response.error)}']
        )

    def lease_keep_alive(self, response: rpc.LeaseKeepAliveResponse) -> None:
        self._flat(response.header, [f'"ID":{response.ID}', f'"TTL":{response.TTL}'])

    def lease_time_to_live(self, response: rpc.LeaseTimeToLiveResponse, *, with_keys: bool) -> None:
        keys = "[" + ",".join(map(json_bytes, response.keys)) + "]" if response.keys else "null"
        self._flat(
            response.header,
            [
                f'"id":{response.ID}',
                f'"ttl":{response.TTL}',
                f'"granted-ttl":{response.grantedTTL}',
                f'"keys":{keys}',
            ],
        )

    def lease_list(self, response: rpc.LeaseLeasesResponse) -> None:
        leases = ",".join(f'{{"id":{lease.ID}}}' for lease in response.leases)
        self._flat(response.header, [f'"leases":[{leases}]'])

    def member_list(self, response: rpc.MemberListResponse) -> None:
        if self._hex and not self.behavior.has_hex_member_json:
            self.line(_hex_member_list(response, self.behavior.hex_client_urls_name))
        else:
            self._message(response)

    def endpoint_health(self, found: Sequence[EndpointHealth]) -> None:
        self.line("[" + ",".join(map(_health, found)) + "]")

    def endpoint_status(self, found: Sequence[EndpointStatus]) -> None:
        items = (json_members(Endpoint=json_string(s.endpoint), Status=self._detailed(s.status)) for s in found)
        self.line("[" + ",".join(items) + "]")

    def endpoint_hash_kv(self, found: Sequence[EndpointHash]) -> None:
        items = (json_members(Endpoint=json_string(h.endpoint), HashKV=self._detailed(h.hash)) for h in found)
        self.line("[" + ",".join(items) + "]")

    def snapshot_status(self, status: SnapshotStatus) -> None:
        details = {"version": json_string(status.version)} if self.behavior.prints_storage_details else {}
        self.line(
            json_members(
                hash=str(status.hash),
                revision=str(status.revision),
                totalKey=str(status.total_keys),
                totalSize=str(status.total_bytes),
                **details,
            )
        )

    def _detailed(self, response: Message) -> str:
        return json_message(response, hidden=() if self.behavior.prints_storage_details else _STORAGE_DETAILS)

    def _flat(self, header: rpc.ResponseHeader, members: list[str]) -> None:
        self.line("{" + ",".join([*_header_members(header), *members]) + "}")


def _health(found: EndpointHealth) -> str:
    members = {
        "endpoint": json_string(found.endpoint),
        "health": _boolean(found.healthy),
        "took": json_string(format_nanoseconds(found.took)),
    }
    if found.error:
        members["error"] = json_string(found.error)
    return json_members(**members)


def _hex_member_list(response: rpc.MemberListResponse, client_urls_name: str) -> str:
    header = response.header
    members = []
    for member in response.members:
        fields = {"ID": f'"{member.ID:x}"', "name": json_string(member.name)}
        for name, urls in (("peerURLs", member.peerURLs), (client_urls_name, member.clientURLs)):
            fields[name] = "[" + ",".join(map(json_string, urls)) + "]" if urls else "null"
        members.append(json_members(**fields))
    return json_members(
        header=json_members(
            cluster_id=f'"{header.cluster_id:x}"', member_id=f'"{header.member_id:x}"', raft_term=str(header.raft_term)
        ),
        members="[" + ",".join(members) + "]",
    )
