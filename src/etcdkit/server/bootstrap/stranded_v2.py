"""Refuses the start of a member as 3.6 or later while its cluster of 3.5 has keys, users or roles of the v2 API.

etcd looks only at the snapshot. Here the log counts, too: it may have the only keys, or the removal of the last one.
"""

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.settings import ServerSettings
from etcdkit.state.apply import membership as membership_entries
from etcdkit.state.apply import v2_requests
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import read_request
from etcdkit.state.v2store.user_content import describe_stranded, has_user_content
from etcdkit.storage.backend.bucket_store import BucketStore


def check_no_v2_content(settings: ServerSettings, recovered: Recovered, backend: BucketStore) -> None:
    """Raise StorageError if the v2 store has content of users at the end of the log."""
    store = V2Store()
    # Entries about members count in the store's index, which requests with prevIndex compare.
    membership = recovered.make_membership(store, backend, learners_max=settings.max_learners)
    for entry in recovered.entries:
        if entry.type != ENTRY_NORMAL:
            membership_entries.apply_change_entry(membership, entry, lambda change: ConfState(), mirror=False)
        elif entry.data:
            proposal = decode_entry_data(entry.data)
            if proposal.kind == kinds.V2:
                v2_requests.apply_request(store, membership, read_request(proposal.request), mirror=False)
            elif proposal.kind in kinds.MEMBERSHIP_KINDS:
                membership_entries.apply_request(membership, proposal.kind, proposal.request, mirror=False)
    if has_user_content(store):
        raise StorageError(describe_stranded(store, settings.behavior.name))
