"""The ID of a restored cluster: it follows from the flags and from the restored content.

Raft compares logs, and all restored members have the same log, whatever they have restored. Only the cluster ID keeps
apart members that restored different snapshots, bumped by different amounts, or missed the restore.

The digest has what clients can read, after the bump. It has nothing that depends on the file's format, on the member
that saved it, or on a clock.

The members then agree on another ID, which tells two restores of the same content apart (`restore_record`).

Upstream derives the ID from the flags alone.
"""

import hashlib
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.revision_bump import find_compact_revision
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.rewrite import Source
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket

_CONTENT: Final = (buckets.ALARM, buckets.AUTH, buckets.AUTH_ROLES, buckets.AUTH_USERS, buckets.KEY, buckets.LEASE)


class DigestedSource:
    """A source that adds to the digest what is read through it. So a copy in the order of names spares a pass."""

    def __init__(self, planned: NewCluster, source: Source, v2store: V2Store) -> None:
        """`planned` is the cluster that the flags describe. `v2store` has no members yet."""
        self._planned = planned
        self._source = source
        self._v2store = v2store
        head = b"%d %d %d " % (planned.cluster_id, find_compact_revision(source), v2store.current_index)
        self._digest = hashlib.sha256(head)
        self._due: list[Bucket] = list(_CONTENT)
        self._is_within_bucket = False

    @property
    def page_bytes(self) -> int:
        return self._source.page_bytes

    def bucket_names(self) -> list[bytes]:
        return self._source.bucket_names()

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        """The caller must read a bucket to its end."""
        if all(buckets.NAMES[due] != bucket for due in self._due):  # such as `meta`, which is read before the copy
            return self._source.iterate(bucket)
        while buckets.NAMES[self._due[0]] != bucket:
            self._pass_next()
        return self._read_next()

    def finish(self) -> NewCluster:
        """Read what was left out; return the cluster with the ID for this content."""
        while self._due:
            self._pass_next()
        assert not self._is_within_bucket
        for line in sorted(_describe_v2(self._v2store)):
            self._digest.update(line.encode())
        return replace(self._planned, cluster_id=int.from_bytes(self._digest.digest()[:8], "big"))

    def _pass_next(self) -> None:
        for _ in self._read_next():
            pass

    def _read_next(self) -> Iterator[list[Item]]:
        assert not self._is_within_bucket
        bucket, self._is_within_bucket = self._due.pop(0), True
        heads: dict[int, bytes] = {}
        for items in self._source.iterate(buckets.NAMES[bucket]):
            self._digest.update(_encode_items(bucket, items, heads))
            yield items
        self._is_within_bucket = False


def with_restored_id(planned: NewCluster, source: Source, v2store: V2Store) -> NewCluster:
    """Return the cluster that the flags describe, with the ID for this content. `v2store` has no members yet."""
    return DigestedSource(planned, source, v2store).finish()


def _encode_items(bucket: int, items: list[Item], heads: dict[int, bytes]) -> bytes:
    """`heads` is a cache for one bucket: sizes repeat, and formatting them would take most of an item's time."""
    parts = [b""] * (3 * len(items))
    for index, (key, value) in enumerate(items):
        sizes = len(key) << 32 | len(value)
        head = heads.get(sizes)
        if head is None:
            head = heads[sizes] = b"%d %d %d " % (bucket, len(key), len(value))
        parts[3 * index] = head
        parts[3 * index + 1] = key
        parts[3 * index + 2] = value
    return b"".join(parts)


def _describe_v2(v2store: V2Store) -> Iterator[str]:
    for namespace in (v2store.root.children or {}).values():
        if namespace.path != CLUSTER_NAMESPACE:
            for node in namespace.walk()[1:]:
                yield ascii((node.path, node.is_dir(), node.value, node.modified_index, node.expire_ns))
