"""Prints the progress of `etcdkit.admin`; its steps as the log lines of etcd's tools."""

from collections.abc import Mapping
from typing import Final

from etcdkit.admin.access import AdminLog
from etcdkit.cli.common.output import print_error, safe_message
from etcdkit.cli.common.zap import console_line, log_line

_FAILED: Final = "failed to receive from snapshot stream; closing"
# The place of each message in etcd's source.
_DOWNLOAD_CALLERS: Final = {
    "created temporary db file": "snapshot/v3_snapshot.go:68",
    "opened snapshot stream; downloading": "v3/maintenance.go:211",
    "fetching snapshot": "snapshot/v3_snapshot.go:76",
    _FAILED: "v3/maintenance.go:221",
    "completed snapshot read; closing": "v3/maintenance.go:219",
    "fetched snapshot": "snapshot/v3_snapshot.go:91",
    "saved": "snapshot/v3_snapshot.go:100",
}
_RESTORE_CALLERS: Final = {
    "restoring snapshot": "snapshot/v3_snapshot.go:251",
    "bumping latest revision": "snapshot/v3_snapshot.go:356",
    "marking revision compacted": "snapshot/v3_snapshot.go:373",
    "Trimming membership information from the backend...": "membership/store.go:141",
    "added member": "membership/cluster.go:421",
    "restored snapshot": "snapshot/v3_snapshot.go:272",
}


class PrintedLog(AdminLog):
    def info(self, text: str) -> None:
        print(safe_message(text), flush=True)

    def advise(self, text: str) -> None:
        print_error(f"Note: {safe_message(text)}\n")

    def warn(self, text: str) -> None:
        print_error(f"Warning: {safe_message(text)}\n")

    def uncertain(self, text: str) -> None:
        print_error(f"UNCERTAIN: {safe_message(text)}\n")

    def error(self, text: str) -> None:
        print_error(f"Error: {safe_message(text)}\n")

    def rescued(self, report: str) -> None:
        print_error(report)

    def step(self, message: str, fields: Mapping[str, object]) -> None:
        if message in _RESTORE_CALLERS:
            print_error(console_line("info", message, caller=_RESTORE_CALLERS[message], fields=fields))
            return
        caller, level = _DOWNLOAD_CALLERS[message], "warn" if message == _FAILED else "info"
        logger = "client" if caller.startswith("v3/") else ""
        print_error(log_line(level, message, caller=caller, logger=logger, fields=fields))
