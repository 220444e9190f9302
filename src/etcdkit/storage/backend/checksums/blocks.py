"""The format of a store's checksums (schema 2). They are in an LMDB database of their own, beside the buckets.

    record   has a CRC-32C of its key and value
    block    has the checksums of all records in a range of keys. The blocks of a bucket cover all possible keys.
    totals   has for each bucket the number of records, the sum of its blocks' checksums, and that of its final block

A checksum inside its record could not show that the record is missing or outdated, and to add it would rewrite every
page of an existing store. Blocks and totals are committed with the records and the applied index.

    key                              value (numbers are little-endian)
    PREFIX 0x00 last key of range    u32 for each record, in key order | first key of the range | its length, u16 |
    PREFIX 0x01 (the final block)        CRC-32C of the records' keys, u32 | checksum of this block, u32
    /totals                          for each bucket: count, u64 | sum, u64 | final block, u32; then its checksum, u32
    /id                              ties the store to its log (server/datadir/store_id.py)
    /schema                          only after schema 2: its number, u32; then its checksum, u32
    /migration                       only if records are older than their checksums: the last step of their upgrade
    /migrated                        then the key of the newest such revision; releases before 0.5 did not record it

Keys and values are those that LMDB holds (see long_keys.py).

Each read from the file verifies its record. That costs most in lists that exceed the member's value cache.
"""

import struct
from typing import Any, Final

import google_crc32c

from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket

DATABASE: Final = b"checksums"
TOTALS_KEY: Final = b"/totals"
ID_KEY: Final = b"/id"
SCHEMA_KEY: Final = b"/schema"
MIGRATION_KEY: Final = b"/migration"
MIGRATED_KEY: Final = b"/migrated"
CHECKSUM_BYTES: Final = 4
# A longer key never ends a range: with the prefix, it may be too long for LMDB.
BOUND_BYTES_MAX: Final = 400
# The bucket `key` sorts last, because LMDB fills pages well only at the end of a database.
PREFIXES: Final = tuple([b"~" if name == b"key" else name for name in buckets.NAMES])

# To copy a shorter value costs less than a second call of the library.
_JOINED_BYTES_MAX: Final = 1024

_extend: Final[Any] = google_crc32c.extend
_pack_checksum: Final[Any] = struct.Struct("<I").pack
_BLOCK_END: Final = struct.Struct("<HI")
_TOTAL: Final = struct.Struct("<QQI")


def checksum_of(key: bytes, value: bytes) -> bytes:
    """Return the checksum of a record. The key's length is the initial value, so it is covered, too."""
    checksum: bytes = _pack_checksum(_crc_of(key, value))
    return checksum


def _crc_of(key: bytes, value: bytes) -> Any:
    if len(value) < _JOINED_BYTES_MAX:
        return _extend(len(key), key + value)
    return _extend(_extend(len(key), key), value)


def checksums_of(items: list[tuple[bytes, bytes]]) -> bytes:
    """Return `checksum_of` each record, joined."""
    numbers = [_crc_of(key, value) for key, value in items]
    return struct.pack(f"<{len(numbers)}I", *numbers)


def split_checksums(checksums: bytes) -> list[bytes]:
    return [checksums[at : at + CHECKSUM_BYTES] for at in range(0, len(checksums), CHECKSUM_BYTES)]


def checksum_of_keys(keys: list[bytes]) -> int:
    return int(_extend(len(keys), b"\n".join(keys)))


def block_key(bucket: Bucket, key: bytes | None) -> bytes:
    """Return the key of the block that ends with `key` (None: the final one). From there on, the first covers `key`."""
    return PREFIXES[bucket] + (b"\x01" if key is None else b"\x00" + key[: BOUND_BYTES_MAX + 1])


def _seal(key: bytes, content: bytes) -> bytes:
    return content + checksum_of(key, content)


def _unseal(key: bytes, value: bytes) -> bytes | None:
    content = value[:-CHECKSUM_BYTES]
    return content if content and value.endswith(checksum_of(key, content)) else None


class Block:
    """The checksums of the records with first <= key <= last. `last` is None in the final block of a bucket."""

    def __init__(self, bucket: Bucket, first: bytes, last: bytes | None, checksums: bytes, keys_checksum: int) -> None:
        self.bucket = bucket
        self.first = first
        self.last = last
        self.checksums = checksums
        self.keys_checksum = keys_checksum
        self.count = len(checksums) // CHECKSUM_BYTES
        self.key = block_key(bucket, last)
        self.value = _seal(self.key, checksums + first + _BLOCK_END.pack(len(first), keys_checksum))
        self.own_checksum = int.from_bytes(self.value[-CHECKSUM_BYTES:], "little")

    def covers(self, key: bytes) -> bool:
        return self.first <= key and (self.last is None or key <= self.last)


def decode_block(bucket: Bucket, key: bytes, value: bytes) -> Block | None:
    """Return None if this is not an intact block of the bucket."""
    end = len(value) - CHECKSUM_BYTES - _BLOCK_END.size
    if end < 0:
        return None
    first_bytes, keys_checksum = _BLOCK_END.unpack_from(value, end)
    start = max(0, end - first_bytes)
    last = None if key == block_key(bucket, None) else key[len(PREFIXES[bucket]) + 1 :]
    block = Block(bucket, value[start:end], last, value[:start], keys_checksum)
    return block if block.key == key and block.value == value else None


class Total:
    """What the blocks of one bucket add up to."""

    def __init__(self, count: int = 0, block_sum: int = 0, final_checksum: int = 0) -> None:
        self.count = count
        self.block_sum = block_sum
        self.final_checksum = final_checksum

    def add(self, block: Block) -> None:
        self.count += block.count
        self.block_sum += block.own_checksum
        if block.last is None:
            self.final_checksum = block.own_checksum

    def remove(self, block: Block) -> None:
        self.count -= block.count
        self.block_sum -= block.own_checksum

    def encode(self) -> bytes:
        return _TOTAL.pack(self.count, self.block_sum, self.final_checksum)


def encode_totals(totals: list[Total]) -> bytes:
    return _seal(TOTALS_KEY, b"".join([total.encode() for total in totals]))


def decode_totals(value: bytes) -> list[Total] | None:
    """Return the total of each bucket; None if the record is damaged."""
    content = _unseal(TOTALS_KEY, value)
    if content is None or len(content) != buckets.COUNT * _TOTAL.size:
        return None
    return [Total(count, block_sum, final) for count, block_sum, final in _TOTAL.iter_unpack(content)]


def decode_schema(value: bytes) -> int:
    """Return 0 if the record is absent or corrupt."""
    return int.from_bytes(_unseal(SCHEMA_KEY, value) or b"", "little")


def items_of_empty_store() -> list[tuple[bytes, bytes]]:
    """Return the blocks and the totals of a store without records."""
    blocks = [Block(bucket, b"", None, b"", checksum_of_keys([])) for bucket in buckets.ALL]
    totals = [Total(0, block.own_checksum, block.own_checksum) for block in blocks]
    return [(TOTALS_KEY, encode_totals(totals))] + [(block.key, block.value) for block in blocks]
