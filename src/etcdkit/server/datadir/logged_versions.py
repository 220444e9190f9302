"""Finds the log entries that set the cluster version or a downgrade."""

from collections.abc import Iterable, Iterator
from typing import Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.state.members.membership import VERSION_PATH
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.state.v2store.requests import read_request

# Entries without any of these bytes need not be decoded.
_MARKS: Final = (
    encode_varint(kinds.CLUSTER_VERSION_SET << 3 | 2),
    encode_varint(kinds.DOWNGRADE_INFO_SET << 3 | 2),
    VERSION_PATH.encode(),
)


def find_versions(entries: Iterable[Entry]) -> Iterator[tuple[int, str]]:
    """Yield (CLUSTER_VERSION_SET, version) and (DOWNGRADE_INFO_SET, target or "") for the entries that set them."""
    for entry in entries:
        if entry.type != ENTRY_NORMAL or not any(mark in entry.data for mark in _MARKS):
            continue
        proposal = decode_entry_data(entry.data)
        if proposal.kind == kinds.DOWNGRADE_INFO_SET:
            yield proposal.kind, proposal.request.ver.decode() if proposal.request.enabled else ""
        elif proposal.kind == kinds.CLUSTER_VERSION_SET:
            yield proposal.kind, proposal.request.ver.decode()
        elif proposal.kind == kinds.V2 and (request := read_request(proposal.request)).path == VERSION_PATH:
            yield kinds.CLUSTER_VERSION_SET, request.value
