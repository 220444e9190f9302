"""etcdutl backup: copies a member's data directory; a cluster starts from the copy with --force-new-cluster.

`etcdctl backup` (API 2) does the same with other words, see `cli.etcdctl2.backup`. `etcdctl snapshot save` is better,
unless keys of the v2 API are needed. With --with-v3=false the member may run.

Upstream: etcdutl/etcdutl/backup_command.go.
"""

import os
from collections.abc import Mapping
from contextlib import nullcontext
from typing import Final

from etcdkit.admin.errors import file_errors
from etcdkit.cli.common.output import print_error
from etcdkit.cli.common.zap import console_line
from etcdkit.cli.etcdctl2.backup import IgnoredEntry, copy_member, make_empty_folder
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.server.datadir.layout import DataDir
from etcdkit.state.request.redacted_text import quote_bytes

# The lines of the source at which etcd writes these messages.
CALLERS: Final = frozendict(
    {
        "ignoring EntryConfChange raft entry": 216,
        "ignoring member attribute update on": 231,
        "ignoring cluster_member_attr_set": 243,
        "ignoring v3 raft entry": 252,
    }
)


def run(session: OfflineSession) -> None:
    flags = session.flags
    with_v3 = flags.boolean("with-v3")
    source = DataDir.from_flags(flags.string("data-dir"), flags.string("wal-dir"))
    target = DataDir.from_flags(flags.string("backup-dir"), flags.string("backup-wal-dir"))
    with file_errors(flags.string("backup-dir"), "open"):
        for folder in (source.snap, source.wal):
            os.listdir(folder)
        with source.lock() if with_v3 else nullcontext():
            make_empty_folder(str(target.snap))
            copy_member(source, target, with_v3=with_v3, on_ignored=_log_ignored)
    _log("Trimming membership information from the backend...", "membership/store.go:141")


def _log_ignored(ignored: IgnoredEntry) -> None:
    fields = None
    if ignored.path:
        entry = ignored.entry
        data = quote_bytes(entry.data)
        fields = {"entry": f"Term:{entry.term} Index:{entry.index} Data:{data} ", "v2Req.Path": ignored.path}
    _log(ignored.reason, f"etcdutl/backup_command.go:{CALLERS.get(ignored.reason, 0)}", fields)


def _log(message: str, caller: str, fields: Mapping[str, object] | None = None) -> None:
    print_error(console_line("info", message, caller=caller, fields=fields))
