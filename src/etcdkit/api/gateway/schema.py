"""Message schemas for the conversion between protobuf and JSON: fields by name and number, and their types.

They are built from the descriptors of this project's .proto files. Those differ from etcd's in two ways, which are
reversed here. Names of users and roles are `bytes` there, because they may contain any bytes, but text in JSON. Nested
transactions are `bytes` there, because the protobuf library allows less nesting than etcd, but messages in JSON.
"""

from typing import Final

from google.protobuf.descriptor import Descriptor, FieldDescriptor

from etcdkit.base.varint import encode_varint
from etcdkit.pb.fields import is_repeated

BOOL: Final = 0
INT64: Final = 1
UINT64: Final = 2
UINT32: Final = 3
ENUM: Final = 4
TEXT: Final = 5
BYTES: Final = 6
MESSAGE: Final = 7

_VARINT: Final = 0
_LENGTH_DELIMITED: Final = 2
_KINDS: Final = {
    FieldDescriptor.TYPE_BOOL: BOOL,
    FieldDescriptor.TYPE_INT64: INT64,
    FieldDescriptor.TYPE_UINT64: UINT64,
    FieldDescriptor.TYPE_UINT32: UINT32,
    FieldDescriptor.TYPE_ENUM: ENUM,
    FieldDescriptor.TYPE_STRING: TEXT,
    FieldDescriptor.TYPE_BYTES: BYTES,
    FieldDescriptor.TYPE_MESSAGE: MESSAGE,
}
_TEXTS_OF_AUTH: Final = frozenset(("name", "password", "hashedPassword", "user", "role", "token", "roles", "users"))
_NESTED: Final = {"request_txn": "TxnRequest", "response_txn": "TxnResponse"}
_OUR_PACKAGE: Final = "etcdkit."


class MessageField:
    """One field of a message."""

    __slots__ = (
        "name",
        "json_name",
        "number",
        "place",
        "kind",
        "is_repeated",
        "oneof",
        "enum_name",
        "names",
        "numbers",
        "type_",
        "label",
        "has_length",
        "tag",
        "unwritten",
    )

    def __init__(self, field: FieldDescriptor, place: int) -> None:
        self.name: str = field.name
        self.json_name: str = field.json_name
        self.number: int = field.number
        self.place = place  # among the fields of its message
        self.kind: int = _kind_of(field)
        self.is_repeated: bool = is_repeated(field)
        self.oneof: str = field.containing_oneof.name if field.containing_oneof is not None else ""
        self.enum_name = ""
        self.names: dict[int, str] = {}
        self.numbers: dict[str, int] = {}
        if field.enum_type is not None:
            self.enum_name = field.enum_type.full_name.removeprefix(_OUR_PACKAGE)
            self.names = {value.number: value.name for value in field.enum_type.values}
            self.numbers = {value.name: value.number for value in field.enum_type.values}
        self.type_: MessageSchema | None = None  # for message fields
        self.label = f'"{self.name}":'.encode()
        self.has_length = self.kind in (TEXT, BYTES, MESSAGE)
        self.tag = encode_varint(self.number << 3 | (_LENGTH_DELIMITED if self.has_length else _VARINT))
        # Proto3 does not write default values.
        self.unwritten = None if self.oneof or self.kind == MESSAGE else b"" if self.has_length else b"\0"


class MessageSchema:
    """One message type; its fields in the order of declaration, which is also the order in JSON."""

    __slots__ = ("name", "fields", "by_number")

    def __init__(self, name: str) -> None:
        self.name = name
        self.fields: list[MessageField] = []
        self.by_number: dict[int, MessageField] = {}


_SCHEMAS: dict[str, MessageSchema] = {}


def schema_of(descriptor: Descriptor) -> MessageSchema:
    """Return the schema of a message type; always the same object."""
    known = _SCHEMAS.get(descriptor.full_name)
    if known is not None:
        return known
    message = _SCHEMAS[descriptor.full_name] = MessageSchema(descriptor.name)
    for declared in descriptor.fields:
        field = MessageField(declared, len(message.fields))
        if field.kind == MESSAGE:
            field.type_ = schema_of(_message_type(declared))
        message.fields.append(field)
        message.by_number[field.number] = field
    return message


def _kind_of(field: FieldDescriptor) -> int:
    if field.name in _NESTED:
        return MESSAGE
    assert field.containing_type is not None
    owner = field.containing_type.name
    if field.type == FieldDescriptor.TYPE_BYTES and owner.startswith("Auth") and field.name in _TEXTS_OF_AUTH:
        return TEXT
    return _KINDS[field.type]


def _message_type(field: FieldDescriptor) -> Descriptor:
    if field.name in _NESTED:
        assert field.containing_type is not None
        return field.containing_type.file.message_types_by_name[_NESTED[field.name]]
    assert field.message_type is not None
    return field.message_type
