"""Verifies a whole store in steps, while it is being written.

An open read transaction keeps LMDB from reusing pages. So each step over records uses the backend's current one, and
the caller may wait long between them. Only the totals need one transaction for a whole bucket; that pass reads nothing
but checksums, and its steps yield 0 so that the caller does not wait.
"""

from collections.abc import Callable, Generator
from contextlib import closing
from typing import Final

from etcdkit.storage.backend.checksums.blocks import Total
from etcdkit.storage.backend.damage import LMDB_DAMAGE
from etcdkit.storage.backend.reader import BackendReader, Item
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket

# Their pages may have to come from the disk, while the event loop waits.
STEP_RECORDS: Final = 250
STEP_BLOCKS: Final = 200


def scrub_steps(get_reader: Callable[[], BackendReader]) -> Generator[int]:
    """Yield the size of the records that each step has verified. Raise StoreDamaged."""
    for bucket in buckets.ALL:
        # Later records are left to the next scrub: a busy member may write faster than a scrub reads.
        final = yield from _verify_totals(get_reader().version, bucket)
        start = b""
        while chunk := _read_chunk(get_reader(), bucket, start):
            yield sum([len(key) + len(value) for key, value in chunk])
            start = chunk[-1][0] + b"\0"
            if start > final:
                break


def _read_chunk(reader: BackendReader, bucket: Bucket, start: bytes) -> list[Item]:
    return next(reader.iterate_stored(bucket, start, None, STEP_RECORDS), [])


def _verify_totals(version: StoreVersion, bucket: Bucket) -> Generator[int, None, bytes]:
    """Add up the blocks of a bucket. Return a key that no record is above."""
    with closing(BackendReader(version)) as reader:
        verifier, total = reader.verifier, Total()
        version.pins += 1
        try:
            block = verifier.read_block(bucket, b"")
            total.add(block)
            count, disk_reads = 0, version.prefetcher.disk_reads
            while block.last is not None:
                count += 1
                if count % STEP_BLOCKS == 0 or version.prefetcher.disk_reads != disk_reads:
                    yield 0
                    disk_reads = version.prefetcher.disk_reads
                block = verifier.read_next_block(block)
                total.add(block)
            verifier.verify_total(bucket, total)
            return max(verifier.read_keys(block), default=block.first)
        except LMDB_DAMAGE as error:
            raise version.damaged(str(error)) from error
        finally:
            version.pins -= 1
