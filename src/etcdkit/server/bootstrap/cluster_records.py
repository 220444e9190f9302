"""The records on members and versions, in memory: a start checks them before it opens or changes the store."""

from typing import cast

from etcdkit.server.datadir.plan import Plan
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema.buckets import Bucket


class ClusterRecords:
    """The part of `BucketStore` that these checks use."""

    def __init__(self, plan: Plan) -> None:
        self.consistent_index = plan.applied_index
        self._records = {bucket: dict(items) for bucket, items in plan.source.cluster_records.items()}
        self._deleted: list[tuple[Bucket, bytes]] = []

    def as_store(self) -> BucketStore:
        return cast(BucketStore, self)

    def get(self, bucket: Bucket, key: bytes) -> bytes | None:
        return self._read(bucket).get(key)

    def scan(self, bucket: Bucket, start: bytes, end: bytes | None) -> list[tuple[bytes, bytes]]:
        assert not start and end is None
        return list(self._read(bucket).items())

    def delete(self, bucket: Bucket, key: bytes) -> None:
        self._read(bucket).pop(key, None)
        self._deleted.append((bucket, key))

    def end_batch(self) -> None:
        """The changes wait for `apply_to`."""

    def apply_to(self, backend: BucketStore) -> None:
        for bucket, key in self._deleted:
            backend.delete(bucket, key)
        backend.end_batch()

    def _read(self, bucket: Bucket) -> dict[bytes, bytes]:
        return self._records[bucket] if self._records else {}
