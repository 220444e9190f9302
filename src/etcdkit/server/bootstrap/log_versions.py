"""Finds a cluster version in the log that is too high for this member, before it takes part and writes to the log.

The replay makes the same checks. But then the directory has our store and perhaps our votes, and the operator can no
longer simply go back to the etcd that wrote it.
"""

from __future__ import annotations

from typing import Final

from etcdkit.base.varint import encode_varint
from etcdkit.base.version import CLUSTER_VERSION
from etcdkit.pb.raft_values import ENTRY_NORMAL
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.state.members.membership import VERSION_PATH, read_downgrade
from etcdkit.state.members.versions import check_local_version
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.state.v2store.requests import read_request
from etcdkit.storage.backend import Backend

# Entries without any of these bytes need not be decoded.
_MARKS: Final = (
    encode_varint(kinds.CLUSTER_VERSION_SET << 3 | 2),
    encode_varint(kinds.DOWNGRADE_INFO_SET << 3 | 2),
    VERSION_PATH.encode(),
)


def check_log_versions(recovered: Recovered, backend: Backend) -> None:
    """Raise StorageError if the snapshot or the log has a version at which this member may not take part."""
    target = read_downgrade(backend)
    version = recovered.v2store.find_value(VERSION_PATH) or ""
    check_local_version(CLUSTER_VERSION, cluster=version, downgrade_target=target)
    for entry in recovered.entries:
        if entry.type != ENTRY_NORMAL or not any(mark in entry.data for mark in _MARKS):
            continue
        proposal = decode_entry_data(entry.data)
        if proposal.kind == kinds.DOWNGRADE_INFO_SET:
            target = proposal.request.ver.decode() if proposal.request.enabled else ""
        elif proposal.kind == kinds.CLUSTER_VERSION_SET:
            check_local_version(CLUSTER_VERSION, cluster=proposal.request.ver.decode(), downgrade_target=target)
        elif proposal.kind == kinds.V2 and (request := read_request(proposal.request)).path == VERSION_PATH:
            check_local_version(CLUSTER_VERSION, cluster=request.value, downgrade_target=target)
