"""Updates blocks and totals in a write transaction (see blocks.py).

A block is verified before it is changed, and the checksums of its other records are copied, never computed again. So a
write cannot make damage look valid.
"""

from bisect import bisect_right
from typing import Any, Final

from etcdkit.storage.backend.checksums.blocks import (
    BOUND_BYTES_MAX,
    CHECKSUM_BYTES,
    TOTALS_KEY,
    Block,
    checksum_of,
    checksum_of_keys,
    checksums_of,
    encode_totals,
)
from etcdkit.storage.backend.checksums.verifier import Verifier
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket

# Records in a full block; readers accept any number. Revisions are many, and are written in order. The other buckets
# are read and written anywhere, and each access reads all keys of a block.
BLOCK_REVISIONS: Final = 128
BLOCK_RECORDS: Final = 16


class ChecksumWriter:
    """Call `update` before the records themselves are written, and `finish` before the commit."""

    def __init__(self, version: StoreVersion, txn: Any) -> None:
        self._version = version
        self._txn = txn
        self.verifier = Verifier(version, txn)

    def update(self, bucket: Bucket, changes: list[Any]) -> None:
        """Take (key, value) pairs, sorted and with distinct keys. The value None is a deletion."""
        full = BLOCK_REVISIONS if bucket == buckets.KEY else BLOCK_RECORDS
        changed_keys: list[bytes] = [change[0] for change in changes]
        done = 0
        while done < len(changes):
            block = self.verifier.read_block(bucket, changed_keys[done])
            old: list[Block] = []
            keys: list[bytes] = []
            checksums = b""
            while True:
                end = len(changes) if block.last is None else bisect_right(changed_keys, block.last)
                new_keys, new_checksums = _apply(self.verifier.read_keys(block), block.checksums, changes[done:end])
                old.append(block)
                keys += new_keys
                checksums += new_checksums
                done = end
                if block.last is None or len(keys) >= full // 4:
                    break
                block = self.verifier.read_next_block(block)  # a nearly empty block is merged with the next
            self._replace(old, _make_blocks(bucket, old[0].first, block.last, keys, checksums, full))

    def finish(self) -> None:
        """Write the totals. After the commit, call `StoreVersion.confirm_commit`."""
        totals = encode_totals(self.verifier.totals)
        self._txn.put(TOTALS_KEY, totals, db=self._version.checksums_db)
        self._version.expected_totals.append(totals)

    def _replace(self, old: list[Block], new: list[Block]) -> None:
        db, total = self._version.checksums_db, self.verifier.totals[old[0].bucket]
        for block in old:
            total.remove(block)
            # Also the last, whose key stays: LMDB would leave pages half empty if new blocks were put before it.
            if len(old) > 1 or len(new) > 1:
                self._txn.delete(block.key, db=db)
        for block in new:
            total.add(block)
            self._txn.put(block.key, block.value, db=db)


def _apply(keys: list[bytes], checksums: bytes, changes: list[Any]) -> tuple[list[bytes], bytes]:
    """Return the keys and checksums of a block after the changes."""
    if not changes or not keys or changes[0][0] > keys[-1]:
        added = [change for change in changes if change[1] is not None]
        return keys + [change[0] for change in added], checksums + checksums_of(added)
    merged: list[bytes] = []
    parts: list[bytes] = []
    at = 0
    for key, value in changes:
        start = at
        while at < len(keys) and keys[at] < key:
            at += 1
        if start < at:
            merged += keys[start:at]
            parts.append(checksums[start * CHECKSUM_BYTES : at * CHECKSUM_BYTES])
        if at < len(keys) and keys[at] == key:
            at += 1
        if value is not None:
            merged.append(key)
            parts.append(checksum_of(key, value))
    return merged + keys[at:], b"".join(parts) + checksums[at * CHECKSUM_BYTES :]


def _make_blocks(
    bucket: Bucket, first: bytes, last: bytes | None, keys: list[bytes], checksums: bytes, full: int
) -> list[Block]:
    """Divide a range into blocks. If it has any record, so has its last block."""
    blocks: list[Block] = []
    start = 0
    for end in range(full, len(keys), full):
        bound = keys[end - 1]
        if len(bound) <= BOUND_BYTES_MAX:
            part = checksums[start * CHECKSUM_BYTES : end * CHECKSUM_BYTES]
            blocks.append(Block(bucket, first, bound, part, checksum_of_keys(keys[start:end])))
            first, start = bound + b"\x00", end
    blocks.append(Block(bucket, first, last, checksums[start * CHECKSUM_BYTES :], checksum_of_keys(keys[start:])))
    return blocks
