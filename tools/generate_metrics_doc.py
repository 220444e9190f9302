"""Generates docs/reference/metrics.md from the table of metrics.

python tools/generate_metrics_doc.py            write it
python tools/generate_metrics_doc.py --check    exit 1 if the committed page differs from the table
"""

# ruff: noqa: E501

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.server.metrics.families import FAMILIES, Family

PAGE: Final = Path(__file__).resolve().parent.parent / "docs" / "reference" / "metrics.md"

INTRODUCTION: Final = """# Metrics

Made by `tools/generate_metrics_doc.py` from `src/etcdkit/server/metrics/families.py`; edit there.

`/metrics` of the client port, and of `--listen-metrics-urls`, shows the names of etcd 3.5 with its kinds and labels, so
that dashboards and alerts made for etcd work unchanged; some of our own making are in `contrib/`. A family with labels
appears once it has something to show. `grpc_server_handling_seconds` needs `--metrics=extensive`. Families marked
"From 3.6 on" or "From 3.7 on" need a member that [behaves as](../start/compatibility.md#versions) that version.
"""

ABSENT: Final = """
## What etcd has and we have not

Each tells of something that does not exist here. Those marked *0* are shown, and stay empty.

| metric | why |
| --- | --- |
"""


class NotHere(NamedTuple):
    name: str
    is_shown: bool
    why: str


# fmt: off
NOT_HERE: Final[tuple[NotHere, ...]] = (
    NotHere("etcd_server_go_version, go_*", False, "there is no Go here; `python_info` and `python_gc_*` stand in"),
    NotHere("promhttp_metric_handler_*", False, "of Go's HTTP handler"),
    NotHere("etcd_http_*, etcd_proxy_*", False, "requests of the v2 API are not counted; the v2 proxy has its own `etcd_proxy_*`"),
    NotHere("etcd_debugging_disk_backend_commit_{rebalance,spill,write}_duration_seconds", True, "parts of a commit of bbolt; LMDB has none of them: `etcd_disk_backend_commit_duration_seconds` is the whole"),
    NotHere("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", True, "index and database are compacted in the same slices: `..._db_compaction_pause_duration_milliseconds` is how long one takes"),
    NotHere("etcd_debugging_mvcc_pending_events_total", True, "events are not queued per watcher: who is slow reads them again; `etcd_debugging_mvcc_slow_watcher_total` counts these"),
    NotHere("etcd_debugging_server_watch_send_loop_{control_stream,progress}_duration_seconds", True, "a watch stream has no loop of its own: these responses are written at once, together with events"),
    NotHere("etcd_grpc_proxy_*", True, "of the gRPC proxy; a member has none"),
    NotHere("etcd_mvcc_db_open_read_transactions", True, "no client keeps a read transaction of the store open"),
    NotHere("etcd_network_server_stream_failures_total", False, "here a stream fails only with its client, which etcd does not count either"),
    NotHere("etcd_snap_db_fsync_duration_seconds", True, "a received database is synced while it is received: `etcd_snap_db_save_total_duration_seconds` is the whole"),
)
# fmt: on


def page_text() -> str:
    rows = sorted(_row(family) for family in FAMILIES)
    table = f"\n{len(rows)} families:\n\n| metric | kind | labels | |\n| --- | --- | --- | --- |\n"
    absent = "".join(f"| `{name}`{' *0*' if is_shown else ''} | {why} |\n" for name, is_shown, why in NOT_HERE)
    return INTRODUCTION + table + "".join(rows) + ABSENT + absent


def _row(family: Family) -> str:
    return f"| `{family.name}` | {family.kind} | {', '.join(family.labels)} | {family.help} |\n"


def main() -> None:
    text = page_text()
    if "--check" in sys.argv:
        if not PAGE.exists() or PAGE.read_text() != text:
            raise SystemExit(f"stale: {PAGE.name} (run python tools/generate_metrics_doc.py)")
        return
    PAGE.write_text(text)
    print(f"wrote {PAGE}")


if __name__ == "__main__":
    main()
