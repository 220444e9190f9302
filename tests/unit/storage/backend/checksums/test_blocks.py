"""The stored form of checksums must never change."""

import struct

from google_crc32c import extend

from etcdkit.storage.backend.checksums.blocks import Block, checksum_of, checksum_of_keys, checksums_of, decode_block
from etcdkit.storage.schema import buckets


def test_the_checksum_is_crc32c():
    assert checksum_of(b"", b"123456789") == struct.pack("<I", 0xE3069283)
    assert checksum_of(b"12", b"3") == checksums_of([(b"12", b"3")]) == struct.pack("<I", extend(2, b"123"))


def test_a_block_has_the_documented_form_and_no_bit_of_it_can_change():
    block = Block(buckets.LEASE, b"a", b"z", b"11112222", checksum_of_keys([b"b", b"c"]))
    content = b"11112222a\1\0" + struct.pack("<I", extend(2, b"b\nc"))
    assert (block.key, block.value) == (b"lease\0z", content + checksum_of(b"lease\0z", content))
    assert decode_block(buckets.LEASE, block.key, block.value).count == 2
    assert decode_block(buckets.ALARM, block.key, block.value) is None
    for bit in range(8 * len(block.value)):
        changed = (int.from_bytes(block.value) ^ 1 << bit).to_bytes(len(block.value))
        assert decode_block(buckets.LEASE, block.key, changed) is None
