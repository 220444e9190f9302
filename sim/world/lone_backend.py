"""The backend of a lone store. It counts what is read, and ends reads early, as the real one does."""

import random
from collections.abc import Sequence
from typing import Final

from etcdkit.storage.schema.buckets import Bucket
from sim.world.backend import Database, Item, VirtualBackend

ENOUGH_BYTES: Final = 1 << 20


class ColdBackend(VirtualBackend):
    """`cold_share` of its reads go to the disk."""

    def __init__(self, rng: random.Random, cold_share: float) -> None:
        self._rng = rng
        self._cold_share = cold_share
        self._disk_reads = 0
        self.records_read = 0
        super().__init__(Database(), interval_seconds=1.0, commit_seconds=0.0)

    @property
    def disk_reads(self) -> int:
        return self._disk_reads

    def _read_disk(self) -> bool:
        is_cold = self._rng.random() < self._cold_share
        self._disk_reads += is_cold
        return is_cold

    def get(self, bucket: Bucket, key: bytes) -> bytes | None:
        self.records_read += 1
        self._read_disk()
        return super().get(bucket, key)

    def get_records(self, records: Sequence[bytes]) -> list[bytes | None]:
        found = super().get_records(records)
        size = 0
        for count, stored in enumerate(found, 1):
            size += len(stored or b"")
            if size >= ENOUGH_BYTES:
                return found[:count]
        return found

    def scan(
        self,
        bucket: Bucket,
        start: bytes,
        end: bytes | None,
        limit: int = 0,
        enough_bytes: int = 0,
        until_disk_read: bool = False,
    ) -> list[Item]:
        found = super().scan(bucket, start, end, limit, enough_bytes)
        if found and self._read_disk() and until_disk_read:
            return found[: 1 + self._rng.randrange(len(found))]
        return found
