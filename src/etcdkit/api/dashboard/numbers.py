"""The numbers behind the page's lines, and the build, from the text of a member's /metrics.

Counters and histograms grow for ever; the page computes rates and percentiles from the difference of two answers.
"""

import re
from typing import Any, Final

from etcdkit.pb import rpc_pb2 as rpc

# Ours <- etcd's; 3.4 has some of them only under a name for debugging.
COUNTERS: Final = frozendict({
    "etcd_mvcc_put_total": "puts",
    "etcd_debugging_mvcc_put_total": "puts",
    "etcd_mvcc_delete_total": "deletes",
    "etcd_debugging_mvcc_delete_total": "deletes",
    "etcd_mvcc_range_total": "reads",
    "etcd_debugging_mvcc_range_total": "reads",
    "etcd_server_quota_backend_bytes": "quota",
})  # fmt: skip
HISTOGRAMS: Final = frozendict({
    "etcd_disk_wal_fsync_duration_seconds_bucket": "fsync",
    "etcd_disk_backend_commit_duration_seconds_bucket": "commit",
})  # fmt: skip
_LINE: Final = re.compile(
    rf'^({"|".join([*COUNTERS, *HISTOGRAMS])})(?:\{{le="([^"]+)"\}})? (\S+)$',
    re.MULTILINE,
)
_RELEASE: Final = re.compile(r'^etcdkit_release_info\{release="([^"]+)"\} ', re.MULTILINE)
_HTTP2: Final = re.compile(r'^etcdkit_build_info\{http2="([^"]+)"\} ', re.MULTILINE)
_VERSION: Final = re.compile(r'^etcd_server_version\{server_version="([^"]+)"\} ', re.MULTILINE)


def read_status(text: str) -> rpc.StatusResponse:
    """Return the version, the sizes and the applied index, for a member that refuses its status."""
    version = _VERSION.search(text)
    return rpc.StatusResponse(
        version=version[1] if version else "",
        dbSize=_find_gauge(text, "etcd_mvcc_db_total_size_in_bytes"),
        dbSizeInUse=_find_gauge(text, "etcd_mvcc_db_total_size_in_use_in_bytes"),
        raftAppliedIndex=_find_gauge(text, "etcd_server_proposals_applied_total"),
    )


def lacks_leader(text: str) -> bool:
    return _find_gauge(text, "etcd_server_has_leader", default=1) == 0


def _find_gauge(text: str, name: str, *, default: int = 0) -> int:
    found = re.search(rf"^{name} ([0-9.e+]+)$", text, re.MULTILINE)
    return int(float(found[1])) if found else default


def read_release(text: str) -> str:
    """Return the member's etcdkit release; empty for upstream, and for a release without that metric."""
    found = _RELEASE.search(text)
    return found[1] if found else ""


def read_http2(text: str) -> str:
    """Return the member's implementation of HTTP/2; empty if it does not tell."""
    found = _HTTP2.search(text)
    return found[1] if found else ""


def read_numbers(text: str) -> dict[str, Any]:
    """Return counters as numbers, and histograms as lists of (upper limit in seconds, count); empty without metrics."""
    found: dict[str, Any] = {}
    for name, limit, value in _LINE.findall(text):
        if name in COUNTERS:
            found[COUNTERS[name]] = float(value)
        elif limit != "+Inf":
            found.setdefault(HISTOGRAMS[name], []).append([float(limit), float(value)])
    return found


def read_differing_ids(text: str) -> list[int]:
    """Return the members whose data differed at this member's last comparison."""
    found = re.findall(r'^etcdkit_comparison_differs\{member="([0-9a-f]+)"\} 1$', text, re.MULTILINE)
    return [int(member_id, 16) for member_id in found]
