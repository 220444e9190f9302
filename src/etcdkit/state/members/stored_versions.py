"""The versions in the store: the cluster version and the downgrade, which entries set, and the storage version.

The storage version tells an older etcd that it cannot read the database. 3.5 has none. Hash leaves it out, so each
member writes it by itself.

Upstream: server/storage/schema.
"""

import json

from etcdkit.base.behavior import Behavior
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets, meta, records


def read_cluster_version(backend: BucketStore) -> str:
    """Return the cluster version at the store's index; "" if there is none."""
    return (backend.get(buckets.CLUSTER, records.CLUSTER_VERSION) or b"").decode()


def read_downgrade(backend: BucketStore) -> str:
    """Return the target of the downgrade that is allowed; "" if there is none."""
    value = backend.get(buckets.CLUSTER, records.DOWNGRADE)
    if value is None:
        return ""
    try:
        record = json.loads(value)
        return str(record["target-version"]) if record["enabled"] else ""
    except (ValueError, KeyError, TypeError) as error:
        raise StorageError(f"downgrade in the bucket cluster is not readable: {error}") from error


def read_storage_version(backend: BucketStore) -> str:
    """Return the storage version; "" if there is none."""
    return (backend.get(buckets.META, meta.STORAGE_VERSION) or b"").decode()


def write_storage_version(backend: BucketStore, behavior: Behavior) -> None:
    """Mark the store as one of this version. The caller ends the entry or the batch."""
    wanted = behavior.cluster_version if behavior.has_storage_version else ""
    if read_storage_version(backend) == wanted:
        return
    if wanted:
        backend.put(buckets.META, meta.STORAGE_VERSION, wanted.encode())
    else:
        backend.delete(buckets.META, meta.STORAGE_VERSION)
