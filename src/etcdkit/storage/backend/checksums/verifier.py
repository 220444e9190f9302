"""Compares what one LMDB transaction reads with the checksums (see blocks.py). Every mismatch is StoreDamaged.

a record was found     its checksum is in the block that covers its key
a record was not       the keys of that block are intact, and it is not among them
a range is read        the checksums follow each other as in the blocks, so no record is skipped or added
a bucket is read       also, its blocks add up to the totals
a transaction begins   its totals are those that this process has committed last
"""

from bisect import bisect_left
from itertools import islice
from time import perf_counter
from typing import Any, Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.checksums.blocks import (
    CHECKSUM_BYTES,
    DATABASE,
    TOTALS_KEY,
    Block,
    Total,
    block_key,
    checksum_of,
    checksum_of_keys,
    checksums_of,
    decode_block,
    decode_totals,
    split_checksums,
)
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, is_revision

# Keys that are read before a check whether they came from the disk: two may fill a page.
CHECK_KEYS: Final = 16


class Verifier:
    """The checksums that one transaction sees."""

    def __init__(self, version: StoreVersion, txn: Any) -> None:
        self._version = version
        self._txn = txn
        self._prefetcher = version.prefetcher
        self._blocks: Any = txn.cursor(version.checksums_db)
        self._recent = b""  # the stored block that confirmed the last revision
        stored: bytes = self._blocks.get(TOTALS_KEY, b"")
        totals = decode_totals(stored)
        if totals is None:
            raise version.damaged("the totals of its checksums cannot be read")
        if not version.expected_totals:
            version.expected_totals.append(stored)
        if stored not in version.expected_totals:
            raise version.damaged("it does not hold the last commit")
        self.totals: list[Total] = totals

    def verify(self, bucket: Bucket, key: bytes, value: bytes | None) -> None:
        """Verify the result of a look-up."""
        checksum = b"" if value is None else checksum_of(key, value)
        if checksum and bucket == buckets.KEY and self._confirms_revision(key, checksum):
            return
        block = self.read_block(bucket, key)
        keys = self.read_keys(block)
        expected = b""
        if key in keys:
            at = keys.index(key) * CHECKSUM_BYTES
            expected = block.checksums[at : at + CHECKSUM_BYTES]
        if checksum != expected:
            fault = "is missing" if value is None else "does not match its checksum"
            raise self.damaged(bucket, f"{name_record(bucket, key)} {fault}")

    def _confirms_revision(self, key: bytes, checksum: bytes) -> bool:
        """A revision never changes, so any block that has its checksum confirms it, even an outdated one."""
        if self._recent.find(checksum) % CHECKSUM_BYTES == 0:
            return True
        self._blocks.set_range(block_key(buckets.KEY, key))
        block: bytes = self._blocks.value()
        self._recent = block
        return block.find(checksum) % CHECKSUM_BYTES == 0

    def read_block(self, bucket: Bucket, key: bytes | None) -> Block:
        """Return the block that covers `key`; for None, the final block."""
        self._blocks.set_range(block_key(bucket, key))
        stored_key, value = self._blocks.item()
        block = decode_block(bucket, stored_key, value)
        if block is None or not (block.last is None if key is None else block.covers(key)):
            raise self.damaged(bucket, f"the checksums near {name_record(bucket, key or b'')} cannot be read")
        if block.last is None and block.own_checksum != self.totals[bucket].final_checksum:
            raise self.damaged(bucket, "the checksums of the last records are outdated")
        return block

    def read_next_block(self, block: Block) -> Block:
        assert block.last is not None
        first = block.last + b"\x00"
        began = perf_counter()
        following = self.read_block(block.bucket, first)
        if self._prefetcher.has_waited(began):
            self._prefetcher.load_ahead(self._txn, DATABASE, following.key)
        if following.first != first:
            raise self.damaged(block.bucket, f"the checksums near {name_record(block.bucket, first)} are outdated")
        return following

    def read_committed_keys(self, block: Block) -> list[bytes]:
        """As `read_keys`, in a read transaction. It saves a disk read for each cold value that has its own pages."""
        keys = self._prefetcher.peek_keys(self._txn, buckets.NAMES[block.bucket], block.first, block.count)
        if len(keys) == block.count and checksum_of_keys(keys) == block.keys_checksum:
            return keys
        return self.read_keys(block)

    def read_keys(self, block: Block) -> list[bytes]:
        """Return the keys of a block's records. LMDB also reads the first page of each value."""
        keys: list[bytes] = []
        with self._txn.cursor(self._version.dbs[block.bucket]) as cursor:
            began = perf_counter()
            stored = cursor.iternext(True, False) if cursor.set_range(block.first) else iter(())
            for done in range(0, block.count, CHECK_KEYS):
                keys.extend(islice(stored, min(CHECK_KEYS, block.count - done)))
                if keys and self._prefetcher.has_waited(began):
                    self._prefetcher.load_ahead(self._txn, buckets.NAMES[block.bucket], keys[-1])
                began = perf_counter()
        if checksum_of_keys(keys) != block.keys_checksum:
            near = name_record(block.bucket, block.first)
            raise self.damaged(block.bucket, f"records near {near} are missing, or their keys have changed")
        return keys

    def verify_total(self, bucket: Bucket, found: Total) -> None:
        expected = self.totals[bucket]
        if found.encode() != expected.encode():
            raise self.damaged(bucket, f"{found.count} records do not match the totals of {expected.count} records")

    def damaged(self, bucket: Bucket, what: str) -> StorageError:
        return self._version.damaged(f"in the bucket {buckets.NAMES[bucket].decode()}, {what}")


class RangeVerifier:
    """Verifies the records of a bucket from the key `start` on, in order."""

    def __init__(self, verifier: Verifier, bucket: Bucket, start: bytes) -> None:
        self._verifier = verifier
        self._bucket = bucket
        self._block = verifier.read_block(bucket, start)
        keys = verifier.read_committed_keys(self._block)
        skipped = bisect_left(keys, start)
        self._first_key = keys[skipped] if skipped < len(keys) else None
        self._expected = self._block.checksums[skipped * CHECKSUM_BYTES :]
        self._is_from_first_block = not self._block.first
        self._total = Total()
        self._total.add(self._block)

    def proves_empty(self, end: bytes) -> bool:
        """Return whether the verified keys of the first block show that [start, end) has no record."""
        return self._first_key is not None and self._first_key >= end

    def verify(self, items: list[tuple[bytes, bytes]]) -> None:
        """Verify the next records."""
        found = checksums_of(items)
        expected = self._take_expected(len(found))
        if found == expected:
            return
        for number, checksum in enumerate(split_checksums(found)):
            if not expected.startswith(checksum, number * CHECKSUM_BYTES):
                record = name_record(self._bucket, items[number][0])
                what = f"{record} does not match its checksum, or records before it are missing"
                raise self._verifier.damaged(self._bucket, what)

    def verify_end(self) -> None:
        """Verify that the bucket has no more records."""
        if self._take_expected(CHECKSUM_BYTES):
            raise self._verifier.damaged(self._bucket, "the last records are missing")
        if self._is_from_first_block:
            self._verifier.verify_total(self._bucket, self._total)

    def _take_expected(self, size: int) -> bytes:
        while len(self._expected) < size and self._block.last is not None:
            self._block = self._verifier.read_next_block(self._block)
            self._total.add(self._block)
            self._expected += self._block.checksums
        taken, self._expected = self._expected[:size], self._expected[size:]
        return taken


def name_record(bucket: Bucket, key: bytes) -> str:
    """Return how a message names the record with this key, which may be damaged itself."""
    if bucket == buckets.KEY and is_revision(key[:17]):
        return f"revision {decode_revision(key[:17])[0]}"
    return f"the record {repr(key[:64])[1:]}" if key else "the first record"
