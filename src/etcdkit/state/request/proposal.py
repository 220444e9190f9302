"""Proposals: encodes requests and their ids as the data of log entries, and decodes them.

An entry's data is an InternalRaftRequest: the request in the field whose number is its kind, and a header with the
request id in field 100. The request's bytes are copied into it, so the caller gives its canonical encoding.

3.4 and 3.5 members also write a v2 `Request` without an InternalRaftRequest around it (member attributes, the cluster
version, requests of v2 clients). A v2 Request has its method string in field 2, where InternalRaftRequest has an
embedded v2 Request. A method has only letters, while an embedded request has tags and lengths.

If a request could be parsed when it was proposed, its entry must always be readable: an entry that cannot be decoded
stops the member at every start. So if the protobuf library refuses its unknown fields, it is parsed without them.

Source: raft_internal.proto.
"""

from typing import Any, Final

from google.protobuf.message import DecodeError

from etcdkit.base.invariant import InvariantError
from etcdkit.base.varint import LAST_GROUPS, encode_low_groups, encode_varint
from etcdkit.pb import etcdserver_pb2, raft_internal_pb2
from etcdkit.pb.field_reader import LENGTH_DELIMITED, VARINT, FieldReader
from etcdkit.pb.logged import parse_logged
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo

# Kinds are field numbers of InternalRaftRequest.
V2: Final = 2
RANGE: Final = 3
PUT: Final = 4
DELETE_RANGE: Final = 5
TXN: Final = 6
COMPACTION: Final = 7
LEASE_GRANT: Final = 8
LEASE_REVOKE: Final = 9
ALARM: Final = 10
LEASE_CHECKPOINT: Final = 11
AUTH_ENABLE: Final = 1000
AUTH_DISABLE: Final = 1011
AUTHENTICATE: Final = 1012
AUTH_STATUS: Final = 1013
AUTH_USER_ADD: Final = 1100
AUTH_USER_DELETE: Final = 1101
AUTH_USER_GET: Final = 1102
AUTH_USER_CHANGE_PASSWORD: Final = 1103
AUTH_USER_GRANT_ROLE: Final = 1104
AUTH_USER_REVOKE_ROLE: Final = 1105
AUTH_USER_LIST: Final = 1106
AUTH_ROLE_LIST: Final = 1107
AUTH_ROLE_ADD: Final = 1200
AUTH_ROLE_DELETE: Final = 1201
AUTH_ROLE_GET: Final = 1202
AUTH_ROLE_GRANT_PERMISSION: Final = 1203
AUTH_ROLE_REVOKE_PERMISSION: Final = 1204
CLUSTER_VERSION_SET: Final = 1300
CLUSTER_MEMBER_ATTR_SET: Final = 1301
DOWNGRADE_INFO_SET: Final = 1302
# They also change the v2 store, so a replay does not skip them.
MEMBERSHIP_KINDS: Final = frozenset({CLUSTER_VERSION_SET, CLUSTER_MEMBER_ATTR_SET, DOWNGRADE_INFO_SET})

_NAMES: Final = {
    field.number: field.name for field in raft_internal_pb2.InternalRaftRequest.DESCRIPTOR.fields if field.number > 2
}
_TAGS: Final = {kind: encode_varint(kind << 3 | 2) for kind in _NAMES if kind != 100}
_HEADER_TAG: Final = encode_varint(100 << 3 | 2)
_ID_TAG: Final = encode_varint(1 << 3)
# The message class of each kind except V2, by the tag of its field.
_CLASSES: Final[dict[int, Any]] = {
    kind << 3 | LENGTH_DELIMITED: type(getattr(raft_internal_pb2.InternalRaftRequest(), _NAMES[kind])) for kind in _TAGS
}
# Other tags of InternalRaftRequest, and those of its header. Both have an id in field 1.
_ID_FIELD: Final = 1 << 3 | VARINT
_V2_FIELD: Final = V2 << 3 | LENGTH_DELIMITED
_HEADER_FIELD: Final = 100 << 3 | LENGTH_DELIMITED
_USERNAME_FIELD: Final = 2 << 3 | LENGTH_DELIMITED
_AUTH_REVISION_FIELD: Final = 3 << 3 | VARINT


class Proposal:
    """One request in the log.

    `request` is a protobuf message, except for a transaction (a TxnPlan) and a v2 request (a RequestV2). After
    `decode_entry_data` these are messages, too; the applier converts them.
    """

    __slots__ = ("kind", "request_id", "request", "auth_info")

    def __init__(self, kind: int, request_id: int, request: Any, auth_info: AuthInfo = NO_AUTH_INFO) -> None:
        self.kind = kind
        self.request_id = request_id
        self.request = request
        self.auth_info = auth_info


class InternalEncoder:
    """Encodes requests as entry data. The upper bits of request ids rarely change, so their bytes are cached."""

    __slots__ = ("_upper", "_upper_bytes", "_header_start")

    def __init__(self) -> None:
        self._upper = -1
        self._upper_bytes = b""  # Invariant: the varint groups of `_upper`, which follow four groups of seven bits.
        self._header_start = b""  # Invariant: tag and length of the header, and the tag of the id.

    def encode(self, kind: int, request_id: int, body: bytes) -> bytes:
        """Return the data of an entry: `body` is the serialized request of `kind`."""
        upper = request_id >> 28
        if upper != self._upper:
            self._remember(upper)
        size = len(body)
        return b"".join(
            (
                _TAGS[kind],
                LAST_GROUPS[size] if size < 16384 else encode_varint(size),
                body,
                self._header_start,
                encode_low_groups(request_id),
                encode_low_groups(request_id >> 14),
                self._upper_bytes,
            )
        )

    def encode_for(self, auth_info: AuthInfo, kind: int, request_id: int, body: bytes) -> bytes:
        """As `encode`, with the auth info in the header. Used while authentication is on."""
        upper = request_id >> 28
        if upper != self._upper:
            self._remember(upper)
        encoded = auth_info.encoded
        if encoded is None:
            encoded = auth_info.encoded = _encode_auth_info(auth_info)
        size = len(body)
        return b"".join(
            (
                _TAGS[kind],
                LAST_GROUPS[size] if size < 16384 else encode_varint(size),
                body,
                _HEADER_TAG,
                encode_varint(1 + 4 + len(self._upper_bytes) + len(encoded)),
                _ID_TAG,
                encode_low_groups(request_id),
                encode_low_groups(request_id >> 14),
                self._upper_bytes,
                encoded,
            )
        )

    def _remember(self, upper: int) -> None:
        if upper == 0:
            raise InvariantError("request ids below 2**28 are not made by RequestIdGenerator")
        self._upper = upper
        self._upper_bytes = encode_varint(upper)
        self._header_start = _HEADER_TAG + encode_varint(1 + 4 + len(self._upper_bytes)) + _ID_TAG


def _encode_auth_info(auth_info: AuthInfo) -> bytes:
    """Return the fields of a request's header that follow its id."""
    return raft_internal_pb2.RequestHeader(
        username=auth_info.username, auth_revision=auth_info.revision
    ).SerializeToString()


def decode_entry_data(data: bytes) -> Proposal:
    """Return the request in an entry from another member or, after a restart, from the WAL.

    Raise InvariantError if its kind is unknown: to skip it would let members diverge.
    """
    try:
        return _decode(data)
    except DecodeError as error:
        raise InvariantError(f"an entry of {len(data)} bytes is no request: {error}") from error


def _decode(data: bytes) -> Proposal:
    """As in protobuf, the parts of a field that comes twice are merged. Of several requests, the lowest kind counts."""
    request_id = tag = 0
    body = header = b""
    field = FieldReader(data, 0, len(data))
    while field.read():
        if field.tag == _ID_FIELD:
            request_id = field.number
        elif field.tag == _HEADER_FIELD:
            header += field.content()
        elif field.tag == tag:
            body += field.content()
        elif (not tag or field.tag < tag) and (field.tag == _V2_FIELD or field.tag in _CLASSES):
            tag, body = field.tag, field.content()
    if not tag:
        raise InvariantError(f"an entry of {len(data)} bytes holds no request that this version knows")
    if tag == _V2_FIELD:
        request = _parse_v2(data, body)
        return Proposal(V2, request.ID, request)
    proposal = Proposal(tag >> 3, request_id, parse_logged(_CLASSES[tag], body))
    _read_header(header, proposal)
    return proposal


def _parse_v2(data: bytes, second_field: bytes) -> etcdserver_pb2.Request:
    return etcdserver_pb2.Request.FromString(data if second_field.isalpha() else second_field)


def _read_header(header: bytes, proposal: Proposal) -> None:
    request_id = revision = 0
    username = b""
    field = FieldReader(header, 0, len(header))
    while field.read():
        if field.tag == _ID_FIELD:
            request_id = field.number
        elif field.tag == _USERNAME_FIELD:
            username = field.content()
        elif field.tag == _AUTH_REVISION_FIELD:
            revision = field.number
    if request_id:
        proposal.request_id = request_id
    if revision:
        proposal.auth_info = AuthInfo(username, revision)
