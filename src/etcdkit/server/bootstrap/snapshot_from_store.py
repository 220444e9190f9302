"""Makes a member's snapshot from its store, if the `.snap` file is missing or unreadable.

From 3.6 on, that file has only what the buckets have, too: the members and the cluster version. etcd 3.7 starts without
it. In a cluster of 3.5 it has the keys of the v2 API, which nothing can replace.
"""

from __future__ import annotations

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ConfState, Snapshot
from etcdkit.server.repair.data_dir import DataDir
from etcdkit.state.members import Member
from etcdkit.state.members.membership import MEMBERS_PREFIX, REMOVED_PREFIX, VERSION_PATH
from etcdkit.state.members.versions import behavior_of
from etcdkit.state.v2store import V2Store
from etcdkit.storage.schema import buckets, meta, records


def find_snapshot_in_store(data_dir: DataDir) -> Snapshot | None:
    """Return the snapshot at the store's index; None if the store cannot give it."""
    try:
        with data_dir.open_database() as reader:
            found = {
                bucket: {key: value for items in reader.iterate(buckets.NAMES[bucket]) for key, value in items}
                for bucket in (buckets.CLUSTER, buckets.MEMBERS, buckets.MEMBERS_REMOVED, buckets.META)
            }
    except StorageError:  # the start reports that when it opens the store
        return None
    version = found[buckets.CLUSTER].get(records.CLUSTER_VERSION, b"").decode()
    if behavior_of(version).has_v2_api:
        return None
    store = V2Store()
    members = sorted(map(Member.from_json, found[buckets.MEMBERS].values()), key=lambda member: member.id)
    for member in members:
        store.set(f"{MEMBERS_PREFIX}/{member.id:x}/raftAttributes", member.raft_attributes_json())
        store.set(f"{MEMBERS_PREFIX}/{member.id:x}/attributes", member.attributes_json())
    for name in found[buckets.MEMBERS_REMOVED]:
        store.set(f"{REMOVED_PREFIX}/{name.decode()}", "")
    store.set(VERSION_PATH, version)
    conf_state = ConfState(
        voters=[member.id for member in members if not member.is_learner],
        learners=[member.id for member in members if member.is_learner],
    )
    index, term = (meta.decode_u64(found[buckets.META].get(key)) for key in (meta.CONSISTENT_INDEX, meta.TERM))
    return Snapshot(store.dump(), index, term, conf_state)
