"""Makes a member's snapshot from its store, if the `.snap` file is missing or unreadable.

From 3.6 on, that file has only what the buckets have, too: the members and the cluster version. etcd 3.7 starts without
it. In a cluster of 3.5 it has the keys of the v2 API, which nothing can replace.
"""

from collections.abc import Callable

from etcdkit.pb.raft_values import Snapshot
from etcdkit.state.members import Member
from etcdkit.state.members.membership import conf_state_of, make_v2store
from etcdkit.storage.schema import buckets, records


def make_snapshot(read: Callable[[buckets.Bucket], dict[bytes, bytes]], *, index: int, term: int) -> Snapshot:
    """Return the snapshot of a store at `index`; `read` returns the records of one of its buckets."""
    members = sorted(map(Member.from_json, read(buckets.MEMBERS).values()), key=lambda member: member.id)
    removed_ids = [int(name, 16) for name in read(buckets.MEMBERS_REMOVED)]
    version = read(buckets.CLUSTER).get(records.CLUSTER_VERSION, b"").decode()
    return Snapshot(make_v2store(members, removed_ids, version).dump(), index, term, conf_state_of(members))
