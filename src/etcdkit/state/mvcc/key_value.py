"""mvccpb.KeyValue as bytes: encoded, and read in part, without a message object.

The order of fields is Go's: key, create_revision, mod_revision, version, value, lease. Zeros are left out. HashKV
agrees with Go members only if the bytes are equal.

mypyc compiles a format that has only `%b` to one allocation and its copies. That is much faster than `join`.
"""

from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.base.varint import LAST_GROUPS, decode_varint, encode_varint
from etcdkit.state.mvcc import tags
from etcdkit.state.mvcc.answer import pack

# Cached prefixes (tag and length) of fields that are written often: a range's kvs, keys and values.
# Beside the copy of a longer field, its prefix costs nothing.
_CACHED_SIZES: Final = 512
_KVS_PREFIX: Final = [tags.RANGE_KVS + encode_varint(size) for size in range(_CACHED_SIZES)]
_KEY_PREFIX: Final = [tags.KV_KEY + encode_varint(size) for size in range(1 << 8)]
_VALUE_PREFIX: Final = [tags.KV_VALUE + encode_varint(size) for size in range(_CACHED_SIZES)]
_KEY_TAG: Final = tags.KV_KEY[0]
_CREATE_REVISION_TAG: Final = tags.KV_CREATE_REVISION[0]
_VERSION_TAG: Final = tags.KV_VERSION[0]
_VALUE_TAG: Final = tags.KV_VALUE[0]
_LEASE_TAG: Final = tags.KV_LEASE[0]
# Protobuf's wire types, in the lowest three bits of a tag.
_VARINT: Final = 0
_LENGTH_DELIMITED: Final = 2


def encode_key_value(key: bytes, created: int, modified: int, version: int, value: bytes, lease_id: int) -> bytes:
    """Return the KeyValue that a put stores."""
    key_size = len(key)
    value_size = len(value)
    modified_varint = encode_varint(modified)
    if value_size < _CACHED_SIZES:
        value_prefix = _VALUE_PREFIX[value_size] if value_size else b""
    else:
        value_prefix = field_prefix(tags.KV_VALUE, value_size)
    return b"%b%b%b%b%b%b%b%b%b%b%b" % (
        _KEY_PREFIX[key_size] if key_size < 256 else field_prefix(tags.KV_KEY, key_size),
        key,
        tags.KV_CREATE_REVISION,
        modified_varint if created == modified else encode_varint(created),
        tags.KV_MOD_REVISION,
        modified_varint,
        tags.KV_VERSION,
        LAST_GROUPS[version] if version < 16384 else encode_varint(version),
        value_prefix,
        value,
        tags.KV_LEASE + encode_varint(lease_id) if lease_id else b"",
    )


def encode_tombstone(key: bytes) -> bytes:
    """Return the KeyValue that a deletion stores: only the key."""
    size = len(key)
    if not size:
        return b""
    return (_KEY_PREFIX[size] if size < 256 else field_prefix(tags.KV_KEY, size)) + key


def delete_event(stored: bytes, revision: int) -> bytes:
    """Return the KeyValue of a deletion's event, made from the stored one."""
    return b"%b%b%b" % (stored, tags.KV_MOD_REVISION, encode_varint(revision))


def key_of(stored: bytes) -> bytes:
    """Return the key of a stored KeyValue. Raise StorageError if it has none."""
    if len(stored) > 1 and stored[0] == _KEY_TAG:
        size = stored[1]
        if size < 128:
            return stored[2 : 2 + size]
        try:
            size, position = decode_varint(stored, 1)
        except ValueError as error:
            raise StorageError(f"a stored KeyValue is cut off: {error}") from error
        return stored[position : position + size]
    if not stored:
        return b""
    raise StorageError(f"a stored KeyValue begins with {stored[:2]!r} instead of a key")


def creation_of(stored: bytes) -> int:
    """Return the creation revision of a KeyValue; 0 if it has none."""
    position = 0
    while position < len(stored):
        tag = stored[position]
        number, position = decode_varint(stored, position + 1)
        if tag != _KEY_TAG:
            return number if tag == _CREATE_REVISION_TAG else 0
        position += number
    return 0


def describe(stored: bytes) -> tuple[bytes, int, int, int]:
    """Return the key, the creation revision, the version and the lease. The value is not copied. Raise ValueError."""
    key = b""
    created = version = lease_id = position = 0
    while position < len(stored):
        tag, position = decode_varint(stored, position)
        number, position = decode_varint(stored, position)
        if tag < 8 or (tag & 7 != _VARINT and tag & 7 != _LENGTH_DELIMITED):
            raise ValueError(f"it has a field with the tag {tag}")
        if tag & 7 == _LENGTH_DELIMITED:
            if position + number > len(stored):
                raise ValueError("a field is cut off")
            if tag == _KEY_TAG:
                key = stored[position : position + number]
            position += number
        elif tag == _CREATE_REVISION_TAG:
            created = _signed(number)
        elif tag == _VERSION_TAG:
            version = _signed(number)
        elif tag == _LEASE_TAG:
            lease_id = _signed(number)
    return key, created, version, lease_id


def _signed(number: int) -> int:
    return number - (1 << 64) if number >> 63 else number


def field_prefix(tag: bytes, size: int) -> bytes:
    """Return tag and length of a length-delimited field."""
    return tag + encode_varint(size)


def value_of(stored: bytes) -> bytes:
    """Return the value of a stored KeyValue."""
    position = 0
    while position < len(stored):
        tag = stored[position]
        number, position = decode_varint(stored, position + 1)
        if tag == _VALUE_TAG:
            return stored[position : position + number]
        if tag == _KEY_TAG:
            position += number
    return b""


def kvs_prefix(size: int) -> bytes:
    """Return the bytes before a KeyValue in a RangeResponse."""
    return _KVS_PREFIX[size] if size < _CACHED_SIZES else field_prefix(tags.RANGE_KVS, size)


def add_kvs(pieces: list[bytes], tag: bytes, stored: list[bytes]) -> None:
    """Add KeyValues to the pieces of a response, as its field `tag`. Large ones are not copied."""
    is_range = tag == tags.RANGE_KVS
    parts: list[bytes] = []
    for kv in stored:
        parts.append(kvs_prefix(len(kv)) if is_range else field_prefix(tag, len(kv)))
        parts.append(kv)
    packed = pack(parts)
    if isinstance(packed, bytes):
        pieces.append(packed)
    else:
        pieces += packed
