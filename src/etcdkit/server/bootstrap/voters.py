"""Settles the voters and learners with which raft starts: they must be those of the member list.

Raft's configuration and the member list both come from the `.snap`, and the replay changes them together. But etcd 3.6
may save a `.snap` in the middle of its own replay. That file has the configuration of its index, and the member list of
a later one. A replay against that list would refuse to add members that it has, and raft would never get them.

So from 3.6 on, the store decides. If its members may differ from the `.snap`, the member starts from a snapshot at the
store's index. Otherwise it keeps the entries before that index, which spares a slow follower a snapshot.

Upstream: buildConfStateFromV3store (3.7).
"""

from etcdkit.base.behavior import Behavior
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.bootstrap.snapshot_from_store import make_snapshot
from etcdkit.state.members import ClusterMembership
from etcdkit.state.members.stored_versions import read_cluster_version
from etcdkit.state.members.versions import behavior_of
from etcdkit.storage.backend.bucket_store import BucketStore


def settle_voters(recovered: Recovered, backend: BucketStore, behavior: Behavior) -> None:
    """Update `recovered`. Raise LogRefused if raft cannot get the voters of the member list."""
    if recovered.snapshot.is_empty():  # the log has all changes
        return
    membership = ClusterMembership(recovered.v2store, backend)
    membership.recover()
    applied = recovered.entries[: backend.consistent_index - recovered.snapshot.index]
    is_stale = not membership.has_voters_of(recovered.snapshot.conf_state)
    # A cluster of 3.5 may go on with the v2 API, so its v2 store is not made anew without need.
    if not behavior_of(read_cluster_version(backend)).has_v2_api:
        is_stale = is_stale or bool(applied.conf_changes())
    if is_stale and not behavior.has_v2_api:
        last = applied[-1] if applied else recovered.snapshot
        recovered.snapshot = make_snapshot(
            lambda bucket: dict(backend.scan(bucket, b"", None)), index=last.index, term=last.term
        )
        recovered.is_snapshot_unsaved = True
        recovered.entries = recovered.entries[len(applied) :]
        recovered.v2store.recovery(recovered.snapshot.data)
        membership.recover()
    membership.check_voters(recovered.snapshot.conf_state)
