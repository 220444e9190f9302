"""Settles the version that a starting member behaves as, and refuses one that does not fit its data.

`--behave-as=auto` takes the first of these that exists, and at least 3.5:

    the cluster version of the data      the last one in the log, else that of the store
    that of the cluster being joined     the storage version keeps it until the leader has sent the data

So `auto` never announces more than the cluster has, and never causes an upgrade.

The checks come before the member takes part. After that, the directory has our store and perhaps our votes, and the
operator can no longer simply go back to the etcd that wrote it.
"""

from dataclasses import replace

from etcdkit.base.behavior import AUTO
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.bootstrap.stranded_v2 import check_no_v2_content
from etcdkit.server.datadir.logged_versions import find_versions
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members.membership import VERSION_PATH
from etcdkit.state.members.stored_versions import read_cluster_version, read_downgrade, read_storage_version
from etcdkit.state.members.versions import behavior_of, check_local_version, is_decided, parse_version
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets, records


def settle_version[Settings: ServerSettings](
    settings: Settings, recovered: Recovered, backend: BucketStore
) -> Settings:
    """Return the settings with a version instead of `auto`. Raise StorageError, with nothing changed."""
    version = read_cluster_version(backend) or recovered.v2store.find_value(VERSION_PATH) or ""
    target = read_downgrade(backend)
    for kind, value in _list_unapplied_changes(recovered, backend):
        version, target = (value, target) if kind == kinds.CLUSTER_VERSION_SET else (version, value)
    is_lowered = False
    if settings.behave_as == AUTO:
        # Beside a snapshot, even an undecided version counts: the storage version may be that of a restored database,
        # on which an earlier release has run as 3.5.
        is_known = is_decided(version) or (version and not recovered.snapshot.is_empty())
        known = version if is_known else recovered.joined_version or read_storage_version(backend)
        settings = replace(settings, behave_as=behavior_of(known).name)
    elif recovered.is_just_restored and version:
        # A new cluster may have any version: the keys and all other records are the same in all of them.
        is_lowered = parse_version(settings.behavior.version) < parse_version(version)
    if not is_lowered:
        check_local_version(settings.behavior.cluster_version, cluster=version, downgrade_target=target)
    if behavior_of(version).has_v2_api and not settings.behavior.has_v2_api and not settings.may_drop_v2_content:
        check_no_v2_content(settings, recovered, backend)
    if is_lowered:
        backend.delete(buckets.CLUSTER, records.CLUSTER_VERSION)
        backend.delete(buckets.CLUSTER, records.DOWNGRADE)
        backend.end_batch()
    return settings


def list_superseded_versions(recovered: Recovered, backend: BucketStore) -> list[str]:
    """Return the versions that the member will apply on its way to the state that `settle_version` has checked."""
    earlier_changes = _list_unapplied_changes(recovered, backend)[:-1]
    return [value for kind, value in earlier_changes if kind == kinds.CLUSTER_VERSION_SET]


def _list_unapplied_changes(recovered: Recovered, backend: BucketStore) -> list[tuple[int, str]]:
    unapplied = recovered.entries[max(0, backend.consistent_index - recovered.snapshot.index) :]
    return list(find_versions(unapplied))
