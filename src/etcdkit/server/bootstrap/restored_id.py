"""The ID of a restored cluster: it follows from the flags and from the restored content.

Raft compares logs, and all restored members have the same log, whatever they have restored. Only the cluster ID keeps
apart members that restored different snapshots, bumped by different amounts, or missed the restore.

The digest has what clients can read, after the bump. It has nothing that depends on the file's format, on the member
that saved it, or on a clock.

Upstream derives the ID from the flags alone.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.revision_bump import find_compact_revision
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE
from etcdkit.storage.bolt.rewrite import Source
from etcdkit.storage.schema import buckets

_CONTENT: Final = (buckets.ALARM, buckets.AUTH, buckets.AUTH_ROLES, buckets.AUTH_USERS, buckets.KEY, buckets.LEASE)


def with_restored_id(planned: NewCluster, source: Source, v2store: V2Store) -> NewCluster:
    """Return the cluster that the flags describe, with the ID for this content. `v2store` has no members yet."""
    digest = hashlib.sha256(b"%d %d %d " % (planned.cluster_id, find_compact_revision(source), v2store.current_index))
    for bucket in _CONTENT:
        for items in source.iterate(buckets.NAMES[bucket]):
            digest.update(
                b"".join(b"%d %d %d %b%b" % (bucket, len(key), len(value), key, value) for key, value in items)
            )
    for line in sorted(_describe_v2(v2store)):
        digest.update(line.encode())
    return replace(planned, cluster_id=int.from_bytes(digest.digest()[:8], "big"))


def _describe_v2(v2store: V2Store) -> Iterator[str]:
    for namespace in (v2store.root.children or {}).values():
        if namespace.path != CLUSTER_NAMESPACE:
            for node in namespace.walk()[1:]:
                yield ascii((node.path, node.is_dir(), node.value, node.modified_index, node.expire_ns))
