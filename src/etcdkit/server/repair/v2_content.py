"""Searches a data directory for content of the v2 API, which etcd 3.6 does not accept.

    newest snapshot of the log    the v2 store, as JSON
    the log after it              v2 requests, which a start would replay

Upstream: etcdutl/etcdutl/check_command.go of 3.5.33.
"""

import os
import re
from dataclasses import dataclass
from typing import Final

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.state.request.proposal import V2, decode_entry_data
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import has_user_content
from etcdkit.storage.wal import WalSnapshot, read_contents, valid_snapshot_entries

# The requests of members themselves, which later versions understand.
MEMBER_REQUEST: Final = re.compile(rb"/0/members/[0-9A-Fa-f]{1,16}/attributes|^/0/version$")


@dataclass(frozen=True, slots=True)
class V2Content:
    """Where content of v2 clients was found."""

    in_store: bool
    in_log: bool


def find_v2_content(data_dir: DataDir) -> V2Content:
    """Search the snapshot and the log. Raise StorageError."""
    wal = os.fspath(data_dir.wal)
    snapshot = find_snapshot(data_dir, [(each.term, each.index) for each in valid_snapshot_entries(wal)])
    store = V2Store()
    if not snapshot.is_empty():
        store.recovery(snapshot.data)
    entries = read_contents(wal, WalSnapshot(snapshot.index, snapshot.term)).entries
    return V2Content(has_user_content(store), any(_is_of_a_client(entry) for entry in entries))


def _is_of_a_client(entry: Entry) -> bool:
    if entry.type != ENTRY_NORMAL or not entry.data:
        return False
    try:
        proposal = decode_entry_data(entry.data)
    except InvariantError as error:
        raise StorageError(f"failed to unmarshal WAL entry at index {entry.index}: {error}") from None
    if proposal.kind != V2:
        return False
    return proposal.request.Method != b"PUT" or MEMBER_REQUEST.search(proposal.request.Path) is None
